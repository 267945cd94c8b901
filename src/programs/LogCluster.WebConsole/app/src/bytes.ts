export const bytesOf = (base64: string) => Uint8Array.from(atob(base64), (letter) => letter.charCodeAt(0));
export const textOf = (base64: string | null) => new TextDecoder().decode(bytesOf(base64 ?? ""));
export const base64OfBytes = (bytes: Uint8Array) => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
export const base64Of = (text: string) => base64OfBytes(new TextEncoder().encode(text));

export const encodings = { text: "Text", hex: "Hex", base64: "Base64" };

/** Converts the content of a field to Base64. Throws if it is not in that encoding. */
export function decodeField(label: string, typed: string, encoding: string) {
  if (encoding === "text") return base64Of(typed);
  const digits = typed.replace(/\s/g, "");
  if (encoding === "hex" && !/[^0-9a-f]/i.test(digits) && digits.length % 2 === 0)
    return btoa(digits.replace(/../g, (pair) => String.fromCharCode(parseInt(pair, 16))));
  if (encoding === "hex") throw new Error(`The ${label} is not hexadecimal. Write two digits for each byte, such as 00 ff.`);
  try {
    return btoa(atob(digits));
  } catch {
    throw new Error(`The ${label} is not Base64. Write it like AP8=, or choose another encoding.`);
  }
}

/** False for bytes that would not survive a text field. */
export const isText = (base64: string | null) => base64Of(textOf(base64)) === (base64 ?? "") && !/[^\P{Cc}\n\t]/u.test(textOf(base64));

/** Spells out control characters and overrides of the direction, with which a record could pose as another. */
export const visible = (text: string) =>
  text.replace(/[^\P{Cc}\n\t]|\p{Bidi_Control}/gu, (letter) => `\\u${letter.charCodeAt(0).toString(16).padStart(4, "0")}`);

export function hexDump(bytes: Uint8Array) {
  return Array.from({ length: Math.ceil(bytes.length / 16) }, (_, line) => {
    const row = [...bytes.subarray(line * 16, line * 16 + 16)];
    const hex = row.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const letters = String.fromCharCode(...row).replace(/[^ -~]/g, ".");
    return `${(line * 16).toString(16).padStart(6, "0")}  ${hex.padEnd(47)}  ${letters}`;
  }).join("\n");
}

/** Null unless it is JSON. It changes only white space, because parsing and printing would round large numbers. */
export function indentedJson(text: string) {
  try {
    JSON.parse(text);
  } catch {
    return null;
  }
  const indentMax = 12;
  let depth = 0;
  const line = () => `\n${"  ".repeat(Math.min(depth, indentMax))}`;
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\}|\[\]|[{}[\],:]|\s+/g, (token) => {
    const step = token === "{" || token === "[" ? 1 : token === "}" || token === "]" ? -1 : 0;
    depth += step;
    if (step < 0) return line() + token;
    if (step > 0 || token === ",") return token + line();
    return token === ":" ? ": " : token.trim();
  });
}
