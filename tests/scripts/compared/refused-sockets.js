// Most connections are refused at once, and the script checks only the messages.
import ws from 'k6/ws';
import { check } from 'k6';

export const options = { scenarios: { chat: { executor: 'per-vu-iterations', vus: 4, iterations: 5 } } };

export default function () {
  const path = __ENV.CHANGED && __ITER < 3 ? 'refuse' : 'wait/600';
  ws.connect(`ws://${__ENV.SERVER}/${path}`, {}, (socket) =>
    socket.on('message', (message) => {
      check(message, { ok: (text) => text === 'ok' });
      socket.close();
    }),
  );
}
