// Charts over time.

import { bytes, cores, span, sum } from "./values.js";
import { html } from "./vendor/preact.js";

/** The resources that charts show, each with its field in the API. */
export const CPU = { title: "CPU", field: "millicores", write: (millis) => cores(millis / 1000), least: 10 };
export const MEMORY = { title: "Memory", field: "memoryBytes", write: bytes, least: 2 ** 20 };

const MINUTE = 60_000;
/** The times that a chart may cover, in minutes: a short history fills it, too. */
const WINDOWS = [5, 15, 30, 60];
/** Points further apart have a gap between them: nothing was measured. */
const GAP = 3 * MINUTE;

/** Returns the end and the length of the time that the series cover. */
function timeOf(series) {
  const times = series.flatMap(({ points }) => points.map(([at]) => at));
  const end = Math.max(Date.now(), ...times);
  const minutes = (end - Math.min(end, ...times)) / MINUTE;
  return { end, length: (WINDOWS.find((it) => it >= minutes) ?? WINDOWS.at(-1)) * MINUTE };
}

const highest = (series) => Math.max(0, ...series.flatMap(({ points }) => points.map(([, value]) => value)));

/** Draws each series as a line from 0 to `top`, and fills the first one. `points` are pairs of a time and a value. */
function Lines({ series, top = highest(series) }) {
  const { end, length } = timeOf(series);
  const x = (at) => (100 - (100 * (end - at)) / length).toFixed(2);
  const y = (value) => (100 - (100 * value) / (top || 1)).toFixed(2);
  const draw = ({ points, kind = "" }, number) => {
    const runs = [];
    for (const [at, point] of points.filter(([time]) => end - time <= length).entries()) {
      if (!at || point[0] - runs.at(-1).at(-1)[0] > GAP) runs.push([]);
      runs.at(-1).push(point);
    }
    const through = (run) => run.map(([at, value]) => `${x(at)} ${y(value)}`).join("L");
    const area = runs.map((run) => `M${x(run[0][0])} 100L${through(run)}V100z`).join("");
    return html`${number === 0 && html`<path class="area" d=${area} />`}<path class=${`line ${kind}`} d=${runs.map((run) => `M${through(run)}h0`).join("")} />`;
  };
  return html`<svg class="lines" viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">${series.map(draw)}</svg>`;
}

/** A small chart without a scale, for a figure. */
export const Trend = ({ points, top }) =>
  html`<${Lines} series=${[{ points }]} top=${top} /><small class="period">last ${span(timeOf([{ points }]).length / 1000)}</small>`;

/** Returns the next round number above a value, for the top of a chart. */
function roundUp(value, resource) {
  const base = resource === MEMORY ? 2 : 10;
  const unit = base ** Math.floor(Math.log(value) / Math.log(base));
  return [1, 2, 5, 10].find((it) => it * unit >= value) * unit;
}

/** A chart with its scales. `text` says its present value; series with a `name` get a legend. */
export function Chart({ resource, text, series }) {
  const most = highest(series);
  const scale = roundUp(Math.max(most, resource.least), resource);
  const time = span(timeOf(series).length / 1000);
  return html`
    <figure class="chart">
      <figcaption><b>${resource.title}</b> <span class="soft">${text}</span></figcaption>
      <div role="img" aria-label=${`Peak of ${resource.write(most)} in the last ${time}`}>
        <small>${resource.write(scale)}</small>
        <${Lines} series=${series} top=${scale} />
        <small><span>${time} ago</span><span>now</span></small>
      </div>
      ${series.length > 1 && html`<ul class="legend">${series.map((it) => html`<li class=${it.kind}>${it.name}</li>`)}</ul>`}
    </figure>`;
}

/** Stacked columns, one for each label. Each series has a `kind`, and `values` in the order of the labels. */
export function Columns({ labels, series, write }) {
  const totals = labels.map((_, at) => sum(series, (it) => it.values[at]));
  const most = Math.max(...totals);
  const scale = roundUp(Math.max(most, 0.001));
  const column = (label, at) => html`
    <div title=${`${label}: ${series.map((it) => `${it.kind} ${write(it.values[at])}`).join(", ")}`}>
      ${series.map(({ kind, values }) => values[at] > 0 && html`<i class=${kind} style=${{ height: `${(100 * values[at]) / scale}%` }} />`)}
    </div>`;
  return html`
    <figure class="columns">
      <div role="img" aria-label=${`Highest value: ${write(most)} (${labels[totals.indexOf(most)]})`}>
        <small>${write(scale)}</small>
        <div class="plot">${labels.map(column)}</div>
        <small><span>${labels[0]}</span><span>${labels.at(-1)}</span></small>
      </div>
      <figcaption>${series.map((it) => html`<span><i class=${it.kind} /> ${it.kind}: ${write(sum(it.values, Number))}</span>`)}</figcaption>
    </figure>`;
}
