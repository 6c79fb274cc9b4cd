const { greet } = require('./lib/greet.js');

exports.options = { iterations: 1 };
exports.default = () => console.log(`> ${greet('load')}`);
exports.handleSummary = () => ({ stdout: `> ${greet('summary')}\n` });
