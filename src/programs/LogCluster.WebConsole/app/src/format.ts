export type Amount = number | null | undefined;

const orDash = (format: (value: number) => string) => (value: Amount) => (value == null ? "–" : format(value));
const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

export const asCount = orDash((value) => value.toLocaleString("en"));
export const asRate = orDash((value) => compact.format(value));
export const asMilliseconds = orDash((value) => (value < 1000 ? `${compact.format(value)} ms` : asDuration(value / 1000)));

/** The browser remembers whether times are in UTC, as in logctl, or local. */
export const readZone = () => (localStorage.getItem("zone") === "local" ? "local" : "utc");
export const storeZone = (zone: string) => localStorage.setItem("zone", zone);

/** Swedish dates have the order of ISO 8601. */
export const asTime = orDash((ms) =>
  ms < 0
    ? "–"
    : `${new Date(ms).toLocaleString("sv", { timeZone: readZone() === "utc" ? "UTC" : undefined })}.${`${ms % 1000}`.padStart(3, "0")}`,
);

/** The server's sentences have their times in UTC. */
export const withTimes = (sentence: string) => sentence.replace(/\d{4}-\d\d-\d\dT[\d:.]{12}Z/g, (time) => asTime(Date.parse(time)));

/** A typed time is in the zone that the page shows. Other positions stay as they are. */
export function positionOf(typed: string) {
  const [, day, time = "00:00"] = /^(\d{4}-\d\d-\d\d)(?:[T ]([\d:.]+))?$/.exec(typed.trim()) ?? [];
  const ms = day ? Date.parse(`${day}T${time}`) : NaN;
  return readZone() === "local" && ms >= 0 ? new Date(ms).toISOString() : typed;
}

export const asSize = orDash((bytes) => {
  const power = Math.min(5, Math.floor(Math.log10(Math.max(1, Number(bytes.toPrecision(3)))) / 3));
  return `${compact.format(bytes / 1000 ** power)} ${["B", "KB", "MB", "GB", "TB", "PB"][power]}`;
});

export const asDuration = orDash((seconds) => {
  const [length, unit] = seconds < 60 ? [1, "s"] : seconds < 3600 ? [60, "min"] : seconds < 172_800 ? [3600, "h"] : [86_400, "days"];
  return `${asCount(Number((seconds / length).toFixed(1)))} ${unit}`;
});

export const plural = (count: number, noun: string) => `${asCount(count)} ${noun}${count === 1 ? "" : "s"}`;

/** CatchingUp becomes "Catching up". */
export const asWords = (name: string) => name.replace(/\B[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);

/** Formats the status of a group or queue. The API reports a paused one as Held. */
export const asStatus = (condition: string) => (condition === "Held" ? "Paused" : asWords(condition));

export const sumOf = <T>(items: T[], part: (item: T) => Amount) => items.reduce((sum, item) => sum + (part(item) ?? 0), 0);
