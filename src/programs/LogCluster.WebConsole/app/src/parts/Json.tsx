import { memo } from "react";

/** Colours JSON, also if it is cut off. Each token is an element, so the rest of a long text stays plain. */
export const Json = memo(function Json({ text, lengthMax = 50_000 }: { text: string; lengthMax?: number }) {
  const parts = text.slice(0, lengthMax).split(/("[^"\\]*(?:\\.[^"\\]*)*"?|-?\d[\d.eE+-]*|true|false|null)/);
  const kindOf = (index: number) => (!parts[index]!.startsWith('"') ? "literal" : /^\s*:/.test(parts[index + 1]!) ? "name" : "string");
  return (
    <>
      {parts.map((part, index) =>
        index % 2 === 0 ? (
          part
        ) : (
          <span key={index} className={`json-${kindOf(index)}`}>
            {part}
          </span>
        ),
      )}
      {text.slice(lengthMax)}
    </>
  );
});
