// Runs in a page of tminus before it is printed. Scrolls as a reader would, and makes a link of each heading, because a PDF
// has the address and the place of each link as plain text.

addEventListener('load', () => {
    document.querySelectorAll('th').forEach((heading, number) => {
        const link = Object.assign(document.createElement('a'), { href: `https://heading.example/${number}/` });
        link.style.display = 'block';
        link.append(...heading.childNodes);
        heading.append(link);
    });
    for (const area of document.querySelectorAll('.scroll')) area.scrollTo(0, area.scrollHeight);
    scrollTo(0, document.body.scrollHeight);
});
