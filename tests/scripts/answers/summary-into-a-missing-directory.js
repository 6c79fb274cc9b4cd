export default function () {}

export function handleSummary() {
  return { 'missing/report.txt': 'all is well' };
}
