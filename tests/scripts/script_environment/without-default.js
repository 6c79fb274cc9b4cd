export const options = {
  scenarios: { buyers: { executor: 'shared-iterations', iterations: 1, exec: 'buy' } },
};

export function buy() {
  console.log('> bought');
}
