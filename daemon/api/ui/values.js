// Reads and writes the values of the API as people know them.

const UNITS = { n: 1e-9, u: 1e-6, m: 1e-3, "": 1, k: 1e3, M: 1e6, G: 1e9, T: 1e12, P: 1e15, E: 1e18 };
const BINARY = ["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];

/** Returns the number of a quantity such as `500m` or `4Gi`. */
export function quantity(text) {
  const [, number, unit] = /^([-+.\d]+(?:[eE][-+]?\d+)?)(.*)$/.exec(String(text ?? 0)) ?? [0, "0", ""];
  const power = BINARY.indexOf(unit);
  return Number(number) * (power > 0 ? 1024 ** power : (UNITS[unit] ?? 1));
}

/** Writes a number with at most three digits behind the point. */
export const plain = (number) => String(Math.round(number * 1000) / 1000);

/** Writes a number of cores. */
export const cores = (number) => `${plain(number)} ${number === 1 ? "core" : "cores"}`;

/** Compares names as people sort them: node-9 is before node-10. */
export const { compare } = new Intl.Collator(undefined, { numeric: true });

/** Adds a value of each row. */
export const sum = (rows, value) => rows.reduce((total, row) => total + value(row), 0);

/** Writes a number of bytes with its unit. */
export function bytes(number) {
  const power = Math.min(BINARY.length - 1, Math.max(0, Math.floor(Math.log2(Math.max(number, 1)) / 10)));
  return `${Math.round((number / 1024 ** power) * 10) / 10}${BINARY[power] || " B"}`;
}

/** Returns the amounts that are not zero. */
export const positive = (all) =>
  Object.fromEntries(Object.entries(all ?? {}).filter(([, value]) => quantity(value) > 0));

/** Writes amounts of resources, without those that are zero. */
export const amounts = (all) =>
  Object.entries(positive(all))
    .map(([name, value]) => `${name} ${value}`)
    .join(", ") || "nothing";

/** Whether a contract is in force. */
export const isLive = (contract) => ["Signed", "Active"].includes(contract.state);

/** Writes a number with separators for thousands. */
export const digits = (number, maximumFractionDigits = 0) => number.toLocaleString("en", { maximumFractionDigits });

/** Writes a number of things. */
export const count = (number, thing) => `${digits(number)} ${thing}${number === 1 ? "" : "s"}`;

/** Writes a price. */
export const price = (rate) => (rate ? `${rate.amount} ${rate.currency}/${rate.period}` : "");

const STEPS = [
  [86400, "d"],
  [3600, "h"],
  [60, "min"],
  [1, "s"],
];

/** Writes a number of seconds as one unit. */
export function span(seconds) {
  const [size, unit] = STEPS.find(([size]) => seconds >= size) ?? [1, "s"];
  return `${Math.floor(Math.max(0, seconds) / size)} ${unit}`;
}

/** Writes how long ago a time in milliseconds was, or how far ahead it is. */
export function relative(time) {
  if (time == null) return "";
  const seconds = (Date.now() - time) / 1000;
  return seconds < 0 ? `in ${span(-seconds)}` : `${span(seconds)} ago`;
}

/** Returns a word of a command, quoted for a shell if that is necessary. */
export function word(text) {
  const value = String(text ?? "");
  return /^[\w./:=,@%+-]+$/.test(value) ? value : `'${value.replaceAll("'", "'\\''")}'`;
}

/** Returns the options of a command that have a value. */
export const options = (all) =>
  Object.entries(all)
    .filter(([, value]) => value)
    .map(([name, value]) => ` --${name} ${word(value)}`)
    .join("");

/** Returns a command that reads this text as its file. */
export function withText(command, text) {
  let end = "END";
  while (text.split("\n").includes(end)) end += "_";
  return `${command} - <<'${end}'\n${text.trimEnd()}\n${end}`;
}

/** Parses amounts such as `cpu=500m,memory=256Mi`. */
export function parseAmounts(text) {
  const pairs = text.split(",").map((part) => part.split("=").map((side) => side.trim()));
  if (pairs.some((pair) => pair.length !== 2 || pair.includes(""))) {
    throw new Error(`'${text}' isn't a valid amount. Use the format cpu=500m,memory=256Mi`);
  }
  return Object.fromEntries(pairs);
}

/** Writes amounts as commands take them. */
export const writeAmounts = (all) =>
  Object.entries(all ?? {})
    .map(([name, value]) => `${name}=${value}`)
    .join(",");

export const dateAndTime = (at) => new Date(at).toLocaleString([], { dateStyle: "full", timeStyle: "short" });
