// Numbers, times and names as text. Times are in the browser's time zone, in ISO order.

export const NONE = "–";
export const compareText = new Intl.Collator("en", {numeric: true}).compare;

const pad = (number) => String(number).padStart(2, "0");

export const count = (number) => number.toLocaleString("en");
export const plural = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;
export const words = (identifier) => identifier.replaceAll("_", " ");
export const capitalize = (text) => text.charAt(0).toUpperCase() + text.slice(1);
// A message of the daemon can start with a member's name, which must keep its case.
export const sentence = (text) =>
  text.replace(/^(a|an|cannot|inbound|locks|no|reported|service|some|the|this) /, capitalize);
// A message's first sentence without its period, and the rest. A period in backticks does not count.
export function splitMessage(text) {
  const match = /^((?:[^`]|`[^`]*`)*?)\. (.+)$/s.exec(text);
  return match ? [match[1], match[2]] : [text, ""];
}
export const rounded = (number) => count(Number(number.toPrecision(3)));

export function duration(seconds) {
  if (seconds === null || seconds === undefined) return NONE;
  if (seconds < 60) return `${Math.max(0, Math.floor(seconds))} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 2 * 86400) return `${Math.floor(seconds / 3600)} h`;
  return plural(Math.floor(seconds / 86400), "day");
}

export function roundTrip(seconds) {
  if (seconds === null || seconds === undefined) return NONE;
  if (seconds < 0.0001) return "<0.1 ms";
  return `${(seconds * 1000).toFixed(seconds < 0.1 ? 1 : 0)} ms`;
}

export function date(time) {
  if (!time) return NONE;
  const at = new Date(time);
  return `${at.getFullYear()}-${pad(at.getMonth() + 1)}-${pad(at.getDate())}`;
}

export function clock(time) {
  const at = new Date(time);
  return [at.getHours(), at.getMinutes(), at.getSeconds()].map(pad).join(":");
}

export const dateTime = (time) => (time ? `${date(time)} ${clock(time)}` : NONE);

export function nameList(names, limit = 4) {
  const more = names.length - limit;
  return names.slice(0, limit).join(", ") + (more > 0 ? ` and ${count(more)} more` : "");
}

// A certificate's name has each byte above ASCII as \C3. Invisible characters keep that form.
export const readableName = (name) =>
  name?.replace(/\\\\|\\[C-F][0-9A-F](?:\\[89AB][0-9A-F])+/g, (escaped) => {
    const bytes = Uint8Array.from(escaped.split("\\").slice(1), (hex) => parseInt(hex, 16));
    const letter = new TextDecoder().decode(bytes);
    return /^[^\p{C}\p{Z}\p{DI}\u2800\ufffd]$/u.test(letter) ? letter : escaped;
  });

// One argument of a command that the user may paste into a shell.
export function shellWord(text) {
  return /^[\w.:@-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
