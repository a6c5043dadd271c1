// Draws the traffic graphs of each expanded service, and keeps them up to date.
"use strict";
(() => {
  const HEIGHT = 120, REFRESH_MS = 10000;
  const MAX_BRIDGED = 8; // intervals; enough for the samples that are lost with a director
  // lines maps a label to a field of api.TrafficSeries.
  const KINDS = [
    {title: "Connections per second", unit: "", lines: {new: "connections"}},
    {title: "Packets per second", unit: "", lines: {in: "packets_in", out: "packets_out"}},
    {title: "Bytes per second", unit: "B", lines: {in: "bytes_in", out: "bytes_out"}},
  ];
  const plots = new Map(); // from a .graphs element to its plots, in the order of KINDS

  const color = name => () => getComputedStyle(document.body).getPropertyValue(name);
  const clock = seconds => new Date(seconds * 1000).toISOString().slice(11, 19);
  const latest = plot => plot.data?.[1]?.findLastIndex(v => v != null) ?? -1;

  function quantity(value, unit) {
    const prefixes = ["", "k", "M", "G", "T", "P"];
    for (; value >= 999.5 && prefixes.length > 1; value /= 1000) prefixes.shift();
    return `${+value.toPrecision(value < 1 ? 2 : 3)} ${prefixes[0]}${unit}`.trim();
  }

  // The legend shows the values under the cursor, and otherwise the latest ones.
  const legend = format => (plot, _, series, index) => {
    const value = plot.data?.[series]?.[index ?? latest(plot)];
    return value == null ? "–" : format(value);
  };

  function create(box, kind) {
    const figure = box.appendChild(document.createElement("figure"));
    figure.appendChild(document.createElement("figcaption")).textContent = kind.title;
    figure.tabIndex = 0;
    figure.ariaLabel = `${kind.title} of ${box.dataset.service}. The arrow keys select a time.`;
    const line = {stroke: color("--line"), width: 1};
    const axis = {stroke: color("--dim"), font: "11px system-ui, sans-serif", grid: line, gap: 3,
      ticks: {...line, size: 4}};
    const plot = new uPlot({
      width: figure.clientWidth, height: HEIGHT, padding: [8, 18, 0, 0],
      cursor: {y: false, drag: {x: false}, sync: {key: box.id}},
      legend: {markers: {width: 0}}, // style.css draws them, so that they follow the theme
      scales: {x: {time: false}, y: {range: (_, min, max) => [0, uPlot.rangeNum(0, max || 1, 0.1, true)[1]]}},
      axes: [
        {...axis, size: 22, space: 42, incrs: [300, 600, 1200, 1800],
          values: (_, ticks) => ticks.map(t => clock(t).slice(0, 5))},
        {...axis, size: 54, space: 22, values: (_, ticks) => ticks.map(v => quantity(v, kind.unit))},
      ],
      series: [{label: "UTC", value: legend(clock)}, ...Object.keys(kind.lines).map((label, i) => ({
        label, stroke: color(i ? "--c3" : "--c0"), dash: i ? [5, 2] : [], width: 1.5, points: {show: false},
        value: legend(v => quantity(v, kind.unit)),
      }))],
    }, null, figure);
    figure.addEventListener("keydown", e => moveCursor(plot, e));
    figure.addEventListener("focus", () => { plot.root.ariaLive = "polite" });
    figure.addEventListener("blur", () => {
      plot.root.ariaLive = "off";
      plot.setCursor({left: -10, top: -10}, true, true);
    });
    return plot;
  }

  function moveCursor(plot, e) {
    const times = plot.data[0], stride = e.shiftKey ? 30 : 1;
    const move = {ArrowLeft: -stride, ArrowRight: stride, Home: -Infinity, End: Infinity}[e.key];
    if (!move || e.altKey || e.metaKey || latest(plot) < 0) return;
    e.preventDefault();
    const index = Math.max(0, Math.min(latest(plot), (plot.cursor.idx ?? latest(plot)) + move));
    plot.setCursor({left: plot.valToPos(times[index], "x"), top: 1}, true, true);
  }

  const resizer = new ResizeObserver(entries => {
    for (const plot of entries.flatMap(e => plots.get(e.target) ?? [])) {
      const width = plot.root.parentNode.clientWidth;
      if (width && width !== plot.width) plot.setSize({width, height: HEIGHT});
    }
  });

  // The kernel updates its counters about every 2 s, so a 10 s interval sometimes has four updates instead of
  // five. A mean over three intervals keeps that from looking like a 20 % drop in traffic.
  function smooth(values) {
    return values.map((value, i) => {
      const recent = values.slice(Math.max(0, i - 2), i + 1).filter(v => v !== null);
      return value === null ? null : recent.reduce((a, b) => a + b) / recent.length;
    });
  }

  // uPlot breaks a line at null, and draws it across undefined.
  function bridge(values) {
    let previous = -Infinity;
    values.forEach((value, i) => {
      if (value === null) return;
      if (i - previous - 1 <= MAX_BRIDGED) values.fill(undefined, previous + 1, i);
      previous = i;
    });
    return values;
  }

  function draw(box, history) {
    const series = history.services[box.dataset.service];
    const start = Date.parse(history.start) / 1000, step = history.step_ns / 1e9;
    const times = series.connections.map((_, i) => start + (i + 1) * step);
    plots.get(box)?.forEach((plot, i) => {
      plot.setData([times, ...Object.values(KINDS[i].lines).map(field => bridge(smooth(series[field])))]);
    });
  }

  // After a failure, the graphs keep their data.
  async function refresh(boxes = [...plots.keys()]) {
    if (!boxes.length || document.hidden) return;
    let notes;
    try {
      const query = new URLSearchParams(boxes.map(box => ["service", box.dataset.service]));
      const response = await fetch("traffic?" + query, {signal: AbortSignal.timeout(REFRESH_MS)})
        .catch(() => { throw new Error("the director does not respond") });
      if (response.redirected) throw new Error("your session has expired");
      const answer = await response.json();
      if (!response.ok) throw new Error(answer.error);
      for (const box of boxes) draw(box, answer);
      notes = Object.entries(answer.missing ?? {})
        .map(([name, why]) => `▲ The graphs do not include current traffic through ${name}: ${why}`).join("\n");
    } catch (e) {
      notes = `▲ Cannot update the graphs: ${e.message}`;
    }
    const element = document.getElementById("graph-notes");
    if (element && element.textContent !== notes) element.textContent = notes;
  }

  // Only expanded services have plots.
  function reconcile() {
    const boxes = [...document.querySelectorAll("details[open] > .graphs")];
    for (const [box, list] of plots) {
      if (boxes.includes(box)) continue;
      for (const plot of list) plot.destroy();
      box.replaceChildren();
      resizer.unobserve(box);
      plots.delete(box);
    }
    const added = boxes.filter(box => !plots.has(box));
    for (const box of added) {
      plots.set(box, KINDS.map(kind => create(box, kind)));
      resizer.observe(box);
    }
    refresh(added);
  }

  document.addEventListener("htmx:after:swap", reconcile);
  document.addEventListener("toggle", reconcile, true);
  document.addEventListener("visibilitychange", () => refresh());
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => {
    for (const plot of [...plots.values()].flat()) plot.redraw(false);
  });
  setInterval(() => refresh(), REFRESH_MS);
  reconcile();
})();
