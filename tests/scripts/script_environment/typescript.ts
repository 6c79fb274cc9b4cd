// Imports and opens files beside it, whatever its own name is.
import { greet } from './lib/greet.js';

const products: string = open('./lib/products.txt').trim();

export const options = { iterations: 1 };

export default function (): void {
  console.log(`> ${greet(products)}`);
}

export async function handleSummary(): Promise<object> {
  await null;
  return { stdout: `> ${greet('summary')}\n` };
}
