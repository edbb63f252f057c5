// Formats numbers, sizes, times and names for display.

const NONE = "–";
/** Made when it is needed: the first use of `Intl` takes as long as all the rest of the first page. */
let compact;

export const count = (number) => (number == null ? NONE : String(Math.round(number)).replace(/\B(?=(\d{3})+$)/g, ","));
export const short = (number) => (compact ??= new Intl.NumberFormat("en", { notation: "compact", maximumFractionDigits: 1 })).format(number);
export const counted = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;
export const sum = (rows, of) => rows.reduce((total, row) => total + (of(row) ?? 0), 0);

/** A size that is rounded begins with ≈. */
export function size(bytes) {
  if (bytes == null) return NONE;
  const step = Math.max(0, Math.min(6, Math.floor(Math.log2(bytes) / 10)));
  const [exact, shown] = [bytes / 1024 ** step, +(bytes / 1024 ** step).toFixed(1)];
  return step ? `${shown === exact ? "" : "≈"}${shown} ${"KMGTPE"[step - 1]}iB` : `${bytes} B`;
}

const UNITS = Object.entries({ day: 86_400_000, hour: 3_600_000, minute: 60_000, second: 1000 });

const inUnit = (number, unit) => (Number.isInteger(number) ? counted(number, unit) : `${number} ${unit}s`);

/** In the largest unit, after "about" if it is rounded. */
export function roughly(ms) {
  const [unit, length] = UNITS.find(([, length]) => ms >= length) ?? [];
  if (!unit) return `${ms} ms`;
  return `${(10 * ms) % length ? "about " : ""}${inUnit(+(ms / length).toFixed(1), unit)}`;
}

/** In the largest unit in which it is a short whole number, as in "36 hours". */
export function duration(ms) {
  const [unit, length] = UNITS.find(([, length]) => ms >= length && ms % length === 0 && ms / length < 1000) ?? [];
  if (unit) return counted(ms / length, unit);
  return ms >= 1000 && ms < 120_000 && ms % 100 === 0 ? inUnit(ms / 1000, "second") : roughly(ms);
}

/** The browser's offset from UTC at that time, in whole minutes. */
const offsetMinutes = (ms) => -Math.round(new Date(ms).getTimezoneOffset());

/** That offset as in "+01:00". */
export function zoneOffset(ms) {
  const minutes = offsetMinutes(ms);
  return `${minutes < 0 ? "-" : "+"}${new Date(Math.abs(minutes) * 60_000).toISOString().slice(11, 16)}`;
}

/** What the browser's clock shows at that time, as in "2027-01-09T20:15:00.000". */
export const localTime = (ms) => new Date(ms + offsetMinutes(ms) * 60_000).toISOString().slice(0, -1);

/** For URLs and commands. */
export const isoTime = (ms) => localTime(ms).replace(".000", "") + zoneOffset(ms);

/** The start of the year 9999. A producer may give a record any number as its time. */
const TIME_MAX_MS = Date.UTC(9999, 0);

/** In the browser's time zone, which it names. */
export function time(ms, withMillis = false) {
  if (!(ms >= 0 && ms < TIME_MAX_MS)) return ms === -1 ? NONE : `${ms} ms`;
  return `${localTime(ms).slice(0, withMillis ? 23 : 19).replace("T", " ")} ${offsetMinutes(ms) ? zoneOffset(ms) : "UTC"}`;
}

/** Characters that are invisible, or that turn the text around them, as escapes. */
export function visible(text) {
  const hidden = /[\0-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\u2028\u2029\p{Cf}]/gu;
  // Beyond U+FFFF a character has two escapes, as in JSON.
  const escaped = (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
  // Emoji, Persian and Indic scripts have joiners between their characters.
  const isJoining = (at) => /^[^\0-\x7f\p{Cf}][\u200c\u200d][^\0-\x7f\p{Cf}]$/u.test(text.slice(Math.max(0, at - 1), at + 2));
  return text.replace(hidden, (character, at) => (isJoining(at) ? character : character.split("").map(escaped).join("")));
}

/** `orders 0–2, 5; payments 1` of pairs of a topic and a partition. */
export function partitionList(pairs) {
  const ofTopic = ([topic, own]) => {
    const indexes = own.map(([, index]) => index).sort((a, b) => a - b);
    const runs = [];
    for (const index of indexes) {
      if (runs.at(-1)?.[1] === index - 1) runs.at(-1)[1] = index;
      else runs.push([index, index]);
    }
    return `${visible(topic)} ${runs.map(([first, last]) => (first === last ? first : `${first}–${last}`)).join(", ")}`;
  };
  return [...Map.groupBy(pairs, ([topic]) => topic)].map(ofTopic).join("; ");
}
