export type Amount = number | null | undefined;

const orDash = (format: (value: number) => string) => (value: Amount) => (value == null ? "–" : format(value));
const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

export const asCount = orDash((value) => value.toLocaleString("en"));
export const asRate = orDash((value) => compact.format(value));
export const asMilliseconds = orDash((value) => (value < 1000 ? `${compact.format(value)} ms` : asDuration(value / 1000)));

/** In UTC, as the times that people type and that logctl prints. Swedish dates have the order of ISO 8601. */
export const asTime = orDash((ms) => (ms < 0 ? "–" : new Date(ms).toLocaleString("sv", { timeZone: "UTC" })));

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

export const sumOf = <T>(items: T[], part: (item: T) => Amount) => items.reduce((sum, item) => sum + (part(item) ?? 0), 0);
