// Its scenario is not run if there is a flag such as `--vus`, of which k6 v2 warns.
export const options = {
  scenarios: { shop: { executor: 'shared-iterations', vus: 1, iterations: 5 } },
};

export default function () {}
