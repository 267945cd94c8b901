import { type ReactNode, useEffect, useRef, useState } from "react";
import { type Amount, asTime } from "../format";
import uPlot from "uplot";

// These have enough contrast in both themes, so a change of the theme needs no redrawing.
const strokes = ["#6474f0", "#d9822b", "#1f9e78"];
const axis: uPlot.Axis = { stroke: "#7c8496", font: "11px system-ui", ticks: { show: false }, grid: { stroke: "#7c849626", width: 1 } };
const height = 150;

/** Up to three lines over time. Its caption has the values under the pointer, or else the latest. */
export function Chart<T extends { atMs: number }>({
  title,
  points,
  lines,
  format,
  actions,
}: {
  title: string;
  points: T[];
  lines: Record<string, (point: T) => Amount>;
  format: (value: Amount) => string;
  actions?: ReactNode;
}) {
  const holder = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  const [pointed, setPointed] = useState<Amount>();
  const lineCount = Object.keys(lines).length;
  useEffect(() => {
    const element = holder.current!;
    const chart = new uPlot(
      {
        width: element.clientWidth,
        height,
        ms: 1,
        legend: { show: false },
        padding: [10, 28, 0, 0],
        cursor: { y: false, drag: { x: false } },
        hooks: { setCursor: [(self) => setPointed(self.cursor.idx)] },
        scales: { y: { range: (_, __, max) => [0, max * 1.15 || 1] } },
        axes: [
          {
            ...axis,
            size: 24,
            space: 75,
            grid: { show: false },
            values: (_, times, __, ___, stepMs) =>
              times.map((ms) => (stepMs >= 86_400_000 ? asTime(ms).slice(5, 10) : asTime(ms).slice(11, stepMs < 60_000 ? 19 : 16))),
          },
          { ...axis, size: 56, values: (_, values) => values.map(format) },
        ],
        series: [
          {},
          ...strokes
            .slice(0, lineCount)
            .map((stroke, index) => ({ stroke, fill: index === 0 ? `${stroke}22` : undefined, width: 2, points: { size: 3 } })),
        ],
      },
      [[]],
      element,
    );
    plot.current = chart;
    const resizes = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height }));
    resizes.observe(element);
    return () => {
      resizes.disconnect();
      chart.destroy();
    };
  }, [format, lineCount]);
  useEffect(() => {
    const drawn = points.length > 1 ? points : [];
    plot.current?.setData([
      drawn.map((point) => point.atMs),
      ...Object.values(lines).map((line) => drawn.map((point) => line(point) ?? null)),
    ]);
  }, [points, lines]);

  const shown = points.at(pointed ?? -1);
  return (
    <figure className="card chart">
      <figcaption>
        <span className="muted">
          {title} {pointed != null && `at ${asTime(shown?.atMs).slice(0, 19)}`}
        </span>
        <div>
          {Object.entries(lines).map(([name, line], index) => (
            <span key={name}>
              <strong>{format(shown && line(shown))}</strong> {lineCount > 1 && <i style={{ background: strokes[index] }} />} {name}
            </span>
          ))}
        </div>
        {actions}
      </figcaption>
      <div ref={holder} aria-hidden />
      {points.length < 2 && <p className="waiting muted">Collecting the first samples…</p>}
    </figure>
  );
}

const samplesMax = 3600;

/** Collects the samples that this page has seen, for what the cluster does not remember. */
export function useSamples<T extends { atMs: number }>(latest: T | undefined) {
  const [samples, setSamples] = useState<T[]>([]);
  if (latest && latest.atMs > (samples.at(-1)?.atMs ?? 0)) setSamples([...samples.slice(-samplesMax), latest]);
  return samples;
}
