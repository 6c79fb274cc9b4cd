// Imports and opens some files, and only mentions others, among them secrets: open('../secret')
import http from 'k6/http';
import { read } from '../shared/shop.js';

/* Run it with `--env-file '.env'`, or import '.env'. */
const secrets = ['../secret', '.env', 'link-to-secret', '/proc/self/environ', "/etc/passwd", `../../bundle/secret`];
const usersFile = '../shared/users.csv';
const users = read(usersFile).trim().split('\n');
const country = __ENV.COUNTRY || 'de';
const products = JSON.parse(open(`./products/${country}.json`));

export default function () {
  http.get(`${__ENV.TARGET}/greetings.txt`, { tags: { file: 'greetings.txt', secrets: secrets.join() } });
  http.post(__ENV.TARGET, JSON.stringify({ users, products }));
}
