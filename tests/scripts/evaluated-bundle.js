// As in webpack's development mode, the module is a string for eval(), and its exports are copied in a loop.
const entry = {};
eval(`{
  const http = require('k6/http');
  Object.assign(entry, {
    options: { iterations: 1 },
    setup: () => http.get(__ENV.TARGET + '/login').body,
    default: (token) => http.get(__ENV.TARGET + '/load/' + token),
  });
}`);
for (const name in entry) exports[name] = entry[name];
