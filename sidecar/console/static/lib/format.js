// Numbers, durations and times as text.

const NUMBERS = new Intl.NumberFormat("en-US", { maximumFractionDigits: 1 });
const UNITS = [[172800e3, 86400e3, "days"], [7200e3, 3600e3, "h"], [120e3, 60e3, "min"], [10e3, 1e3, "s"]];

export const count = (number) => NUMBERS.format(number);

/** Returns "1 peer" or "3 peers". */
export const plural = (number, one, many = `${one}s`) => `${count(number)} ${number === 1 ? one : many}`;

/** Returns "340 ms", "3.4 s", "41 s", "12 min", "5 h" or "30 days". */
export function duration(ms) {
  for (const [from, size, unit] of UNITS) if (ms >= from) return `${count(Math.floor(ms / size))} ${unit}`;
  return ms >= 1e3 ? `${count(ms / 1e3)} s` : `${count(Math.max(0, Math.round(ms)))} ms`;
}

/** Returns a time in UTC or in the visitor's zone, with its date unless that is today. */
export function clockTime(ms, isUtc) {
  const written = (at) => {
    const offsetMs = isUtc ? 0 : new Date(at).getTimezoneOffset() * 60e3;
    return new Date(at - offsetMs).toJSON()?.slice(0, -5).split("T") ?? ["invalid", "time"];
  };
  const [date, time] = written(ms);
  return date === written(Date.now())[0] ? time : `${date} ${time}`;
}

/** Returns a word as a shell reads it, for commands that contain the text of others. */
export const shellWord = (text) => (/^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);
