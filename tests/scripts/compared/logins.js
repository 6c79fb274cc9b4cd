// Fifty logins get quicker, and the handshakes slower.
import http from 'k6/http';
import ws from 'k6/ws';

export const options = { scenarios: { chat: { executor: 'per-vu-iterations', vus: 25, iterations: 2 } } };

export default function () {
  http.get(`http://${__ENV.SERVER}/wait/${__ENV.CHANGED ? 200 : 1000}`);
  ws.connect(`ws://${__ENV.SERVER}/wait/${__ENV.CHANGED ? 1000 : 200}`, {}, (socket) => socket.on('message', () => socket.close()));
}
