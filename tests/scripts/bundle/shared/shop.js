// Not like shop-old.js, which took its password from '../secret'.
export const read = (path) => open(path);
