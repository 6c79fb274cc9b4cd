// Three of four iterations throw an exception.
export const options = { iterations: 4 };

export default function () {
  if (__ITER === 0) throw new Error('a message\nof two lines');
  if (__ITER === 1) throw 'a text';
  if (__ITER === 2) return Promise.reject(new TypeError('later'));
  console.error('Error: this is only logged');
}
