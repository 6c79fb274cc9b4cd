// Runs in a page of tminus. Scrolls through each table, and logs what a reader would hold against it.

const frame = () => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)));
const isShown = (element) => element.checkVisibility({ opacityProperty: true });

function textBox(cell) {
    const range = document.createRange();
    range.selectNodeContents(cell);
    return range.getBoundingClientRect();
}

function faultsInView(area) {
    const faults = [];
    const view = area.getBoundingClientRect();
    const [headings, ...rows] = area.querySelectorAll('tr');
    if (Math.abs(headings.getBoundingClientRect().top - view.top) > 1) faults.push('the headings are out of view');
    for (const row of rows) {
        const name = row.querySelector('.build') ?? row.cells[1];
        const nameBox = name.getBoundingClientRect();
        if (nameBox.left < view.left - 1) faults.push(`the name ${name.textContent} is out of view`);
        const numbers = [...row.cells].filter((cell) => cell.cellIndex > 1 && !cell.matches('.text, .remarks') && /\d/.test(cell.textContent));
        for (const cell of numbers.filter(isShown)) {
            const text = textBox(cell);
            const isBesideName = text.top < nameBox.bottom - 2;
            const edges = [isBesideName ? nameBox.right : view.left, view.left + area.clientWidth];
            if (edges.some((edge) => text.left < edge - 2 && edge + 2 < text.right)) faults.push(`${cell.textContent} is cut`);
        }
    }
    return faults;
}

// The reader has scrolled to the last row, with the page and with the table.
async function faultsAtTheEnd(area) {
    const rows = [...area.querySelectorAll('tr')];
    rows.at(-1).scrollIntoView({ block: 'end' });
    await frame();
    return rows[0].getBoundingClientRect().top < -1 ? ['the last row is seen without the headings'] : [];
}

// Each link gets the focus while it lies right under the headings, as after Shift+Tab from the row below.
function faultsOfFocus(area) {
    const top = (element) => element.getBoundingClientRect().top;
    const headings = area.querySelector('tr');
    return [...area.querySelectorAll('a, summary')].flatMap((link) => {
        area.scrollBy(0, top(link) - top(area) - 1);
        link.focus();
        return top(link) < headings.getBoundingClientRect().bottom - 1 ? [`${link.textContent} has the focus under the headings`] : [];
    });
}

// Each row's cells by their headings, with the signs that the styles add.
function rowsOf(area) {
    const [headings, ...rows] = area.querySelectorAll('tr');
    const heading = (cell) => (cell.matches('.remarks') ? 'remarks' : headings.cells[cell.cellIndex]?.textContent);
    const sign = (mark) => (mark && getComputedStyle(mark, '::after').content.match(/"(.*)"/)?.[1]) ?? '';
    const entry = (cell) => [heading(cell), cell.textContent + sign(cell.querySelector('mark'))];
    return rows.map((row) => Object.fromEntries([...row.cells].map(entry)));
}

async function inspect(area) {
    const faults = area.tabIndex === 0 ? [] : ['the keyboard cannot reach it'];
    const unseen = new Set(area.querySelectorAll('td'));
    const hiddenWidth = area.scrollWidth - area.clientWidth;
    for (let left = 0; left < hiddenWidth + 17; left += 17) {
        area.scrollTo(left, left);
        await frame();
        faults.push(...faultsInView(area));
        [...unseen].filter(isShown).forEach((cell) => unseen.delete(cell));
    }
    faults.push(...[...unseen].map((cell) => `${cell.textContent} is never shown`));
    faults.push(...(await faultsAtTheEnd(area)), ...faultsOfFocus(area));
    const isLong = area.querySelector('table').offsetHeight > innerHeight;
    return { title: area.ariaLabel, scrolls: hiddenWidth > 0, isLong, rows: rowsOf(area), faults: [...new Set(faults)] };
}

addEventListener('load', async () => {
    const tables = [];
    for (const table of document.querySelectorAll('table')) tables.push(await inspect(table.parentElement));
    const pageScrolls = document.documentElement.scrollWidth > innerWidth;
    console.log(`BEGIN${JSON.stringify({ pageScrolls, tables, text: document.body.innerText })}END`);
});
