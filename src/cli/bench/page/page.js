"use strict";
// The page, from top to bottom, made of the results in it. Texts are set as texts, never as HTML.

function factList(pairs) {
  const rows = pairs.filter(([, value]) => value !== "" && value !== null)
                   .flatMap(([name, value]) => [element("dt", {}, name), element("dd", {}, value)]);
  return element("dl", {class: "facts"}, ...rows);
}

const verdict = (kept) => element("span", {class: kept ? "kept" : "missed"}, kept ? KEPT : MISSED);

/// A sentence in which the verdict on a limit stands out.
function withVerdict(sentence) {
  return sentence.split(new RegExp(`(${KEPT}|${MISSED})`))
      .map((part) => (part === KEPT || part === MISSED ? verdict(part === KEPT) : part));
}

function swatch(looks, name) {
  return element("span", {class: "swatch", style: `background: var(--${looks.variable(name)})`, "aria-hidden": "true"});
}

const anchor = (index) => `case-${index + 1}`;

function head(results) {
  const machine = object(results.machine);
  const repeats = number(results.repeats);
  const within = number(results.target_within);
  const exception = results.cases.some(isTimedToEnd) ? ", unless a case states another tolerance" : "";
  const commit = text(results.commit);
  document.title = `${text(results.name) || "Concerto bench"}: consistency levels compared`;
  return element(
      "header", {}, element("h1", {}, text(results.name) || "Unnamed benchmark"),
      text(results.about) === "" ? null : element("p", {}, text(results.about)), factList([
        ["Command", text(results.command) === "" ? "" : element("code", {}, text(results.command))],
        ["Started", momentText(results.begun)],
        [
          "Machine",
          [
            text(machine.cpu), number(machine.threads) === null ? "" : plural(machine.threads, "thread"),
            number(machine.memory_bytes) === null ? "" : `${bytesText(machine.memory_bytes)} of memory`
          ].filter((part) => part !== "")
              .join(", ")
        ],
        [
          "Concerto",
          [text(results.version), commit === "" ? "" : `commit ${commit}`].filter((part) => part !== "").join(", ")
        ],
        ["Repeats", repeats === null ? "" : `${repeats} per level, interleaved with the other levels of the case`],
        [
          "Target",
          within === null ? "" : `the baseline's final quality in the same repeat, within ${percentText(within)}${exception}`
        ],
      ]),
      unfinished(results));
}

function unfinished(results) {
  const {done, wanted} = progress(results);
  if (results.cases.length === 0)
    return element("p", {class: "notice"}, "This file contains no results yet.");
  if (done >= wanted) return null;
  return element(
      "p", {class: "notice"},
      `Incomplete: ${done} of ${plural(wanted, "run")} are in this file. The results below may still change.`);
}

/// How many limits are kept, in one sentence.
function limitsLine(cases) {
  const found =
      cases.flatMap((one) => one.levels.map((level) => figures(one, level))).filter(({limit}) => limit !== null);
  if (found.length === 0) return element("p", {}, "This benchmark sets no limits.");
  const kept = found.filter((one) => one.kept === true).length;
  const open = found.filter((one) => one.kept === null).length;
  return element(
      "p", {},
      `This benchmark sets ${plural(found.length, "limit")}: ${kept} met` +
          `${found.length - kept - open > 0 ? `, ${found.length - kept - open} missed` : ""}${
              open > 0 ? `, ${open} not known yet` : ""}.`);
}

/// The sentences on the levels of one case.
function caseLines(one, looks, within) {
  return element("ul", {class: "plain small"}, ...one.levels.map((level) => {
    const {lead, value, rest} = shortLine(one, level, within);
    return element("li", {}, swatch(looks, level.name), `${level.name}: `, lead, element("b", {}, value), ...withVerdict(rest));
  }));
}

/// One chart with a row for each case, and a dot for each level that has reached the target.
function inShort(results, looks) {
  const ratioOf = (level) => range(object(level.summary).ratio);
  const drawn = (one) => one.levels.filter((level) => !isBaseline(one, level) && ratioOf(level) !== null);
  const levels = results.cases.flatMap(drawn);
  const end = Math.max(1.25, ...levels.map((level) => ratioOf(level).high));
  const x = (ratio) => `${97 * ratio / end}%`;
  const rows = results.cases.flatMap((one, index) => {
    const dots = drawn(one).map((level, k) => {
      const {median: middle, low, high} = ratioOf(level);
      const y = 11 + 12 * k;
      return shape(
          "g", {color: `var(--${looks.variable(level.name)})`}, shape("title", {}, `${level.name}: ${ratioText(middle)}`),
          shape("line", {x1: x(low), x2: x(high), y1: y, y2: y, stroke: "currentColor"}),
          shape("circle", {cx: x(middle), cy: y, r: 4, fill: "currentColor"}),
          shape("text", {x: x(low), y: y + 4, dx: -8, "text-anchor": "end"}, level.name));
    });
    const baseline = shape("line", {x1: x(1), x2: x(1), y2: "100%", stroke: "var(--soft)"});
    return [
      element("a", {href: `#${anchor(index)}`}, titleOf(one)),
      shape("svg", {style: `height: ${10 + 12 * dots.length}px`}, baseline, ...dots)
    ];
  });
  const ticks = [0, 0.5, 1, end].map((ratio) => shape("text", {x: x(ratio), y: 14, "text-anchor": "middle"}, ratioText(ratio)));

  return element(
      "section", {}, element("h2", {}, "Time to reach the baseline's quality"), limitsLine(results.cases),
      element(
          "p", {class: "soft small"},
          "A ratio of 0.50 means half the baseline's time. Dots are medians of the repeats, and lines are their range. " +
              "A level that never reached the target has no dot. Terms such as auto are explained in the ",
          element("a", {href: "#glossary"}, "glossary"), "."),
      element("div", {class: "overview"}, element("span", {}), shape("svg", {style: "height: 20px"}, ...ticks), ...rows));
}

// Columns of the table: name, unit, value.
const COLUMNS = [
  ["time to target", "s", ({time}) => [threeDigits(time?.median ?? null)]],
  [
    "ratio to the baseline", `median, low${NONE}high`,
    ({ratio}) => [ratioText(ratio?.median ?? null), ratio === null ? "" : rangeText(ratio, ratioText)]
  ],
  ["final metric", "", ({metric}) => [metricText(metric?.median ?? null)]],
  ["worse than baseline", "%", ({difference}) => [signedPercentText(difference)]],
  ["bytes sent", "", ({bytes}) => [bytesText(bytes)]],
  ["blocked", "% of time", ({blocked}) => [blocked === null ? NONE : threeDigits(100 * blocked)]],
  ["staleness", "max", ({lagMost}) => [lagMost === null ? NONE : String(lagMost)]],
  ["P(staleness \u2264 1)", "", ({lagAtMostOne}) => [shareText(lagAtMostOne)]],
  [
    "visibility", "ms, p50 / p99",
    ({visibleHalf, visibleMost}) =>
        [visibleHalf === null ? NONE : `${threeDigits(visibleHalf)} / ${threeDigits(visibleMost)}`]
  ],
  [
    "C", "min / mean",
    ({indexLeast, indexMean}) => [indexLeast === null ? NONE : `${metricText(indexLeast)} / ${metricText(indexMean)}`]
  ],
  ["runs", "valid / void / failed", (found) => [`${found.done} / ${found.void} / ${found.failed}`]],
];

function limitCell(found) {
  const {limit, kept} = found;
  const cell = element("td", {class: limit === null ? "none" : "", "data-name": "limit"});
  if (limit === null)
    cell.append(NONE);
  else
    cell.append(element(
        "span", {}, `${ratioText(limit.at_most)} `, kept === null ? "not known yet" : verdict(kept),
        element("span", {class: "against"}, againstText(found))));
  return cell;
}

function tableOfAll(results, looks) {
  const titles = COLUMNS.map(
      ([name, unit]) =>
          element("th", {scope: "col"}, name, unit === "" ? null : element("span", {class: "unit"}, unit)));
  const rows = results.cases.flatMap(
      (one, index) =>
          [element(
               "tr", {class: "case"},
               element(
                   "th", {colspan: String(COLUMNS.length + 2), scope: "rowgroup"},
                   element("a", {href: `#${anchor(index)}`}, titleOf(one)),
                   element(
                       "span", {class: "soft small"},
                       one.metric ?
                           `  ${metricName(one)}, ${one.smaller_is_better === false ? "larger" : "smaller"} is better` :
                           ""))),
           ...one.levels.map((level) => {
             const found = figures(one, level);
             const cells = COLUMNS.map(([name, unit, value]) => {
               const [main, range = ""] = value(found);
               return element(
                   "td", {class: main === NONE ? "none" : "", "data-name": unit === "" ? name : `${name} (${unit})`},
                   element("span", {}, main, range === "" ? null : element("span", {class: "range"}, range)));
             });
             return element(
                 "tr", {},
                 element(
                     "th", {scope: "row"}, swatch(looks, level.name), level.name,
                     isBaseline(one, level) ? element("span", {class: "soft"}, " (baseline)") : null),
                 ...cells, limitCell(found));
           }),
  ]);
  return element(
      "section", {}, element("h2", {}, "All cases and levels"),
      element(
          "p", {class: "soft small"}, `${NONE}: not reported, or not known yet. The columns are explained in the `,
          element("a", {href: "#glossary"}, "glossary"), "."),
      element(
          "div", {class: "scroll"},
          element(
              "table", {class: "cards"},
              element(
                  "thead", {},
                  element(
                      "tr", {}, element("th", {class: "text", scope: "col"}, "level"), ...titles,
                      element("th", {scope: "col"}, "limit"))),
              element("tbody", {}, ...rows))));
}

/// A chart with its title and what it shows, or null. Charts are drawn when the page stands, since they need their
/// sizes.
function figure({title, about, make, isWide = false}, toDraw) {
  const config = make();
  if (config === null) return null;
  if (typeof Chart === "undefined")
    return element("p", {class: "soft small"}, `Not shown: ${title} (Concerto was built without Chart.js).`);
  const canvas = element("canvas", {role: "img", "aria-label": `Chart: ${title}. ${about}`});
  const box = element("div", {class: "canvas"}, canvas);
  if (config.rows !== undefined)
    box.style.height = `${Math.max(110 + 24 * config.rows, 180)}px`;
  else if (isWide)
    box.style.height = "380px";
  toDraw.push({canvas, make});
  return element(
      "figure", {class: isWide ? "wide" : ""},
      element("figcaption", {}, element("h3", {}, title), element("p", {}, about)), box);
}

function caseCharts(one, looks, within, toDraw) {
  const name = metricName(one);
  if (one.levels.every((level) => doneRuns(level).length === 0))
    return [element("p", {class: "soft"}, "There are no charts, because this case has no valid run yet.")];
  const wanted = [
    {
      title: "Quality over time",
      about: `The ${name} of the model during training, evaluated after the run. Thin lines show all runs, and thick ` +
          "lines the run with the median ratio. The dashed line is the target, with a marker where each level " +
          "reaches it. The vertical axis is zoomed in on the end of training.",
      make: () => qualityChart(one, looks, toleranceOf(one, within)),
      isWide: true,
      why: "no run has a curve yet",
    },
    {
      title: "Staleness",
      about: "How many sweeps older the factors that a step reads are than in a serial run, over all runs.",
      make: () => lagChart(one, looks),
      why: "no run of this case reports staleness",
    },
    {
      title: "Consistency index C",
      about: "How closely the replicas of the factors agree; 1 means that all equal the owner's copy. Thin lines " +
          "show all runs, and thick lines the run with the median ratio.",
      make: () => consistencyChart(one, looks),
      why: "no run of this case reports it",
    },
    {
      title: "Time per worker",
      about: "For each level's run with the median ratio: compute time, time blocked by the consistency level, and " +
          "other time, such as waiting for messages or pacing.",
      make: () => timeChart(one),
      why: "no run of this case reports compute or blocked time per worker",
    },
    {
      title: "Bytes sent by message type",
      about: "Total of all workers, averaged over the valid runs.",
      make: () => bytesChart(one),
      why: "no run of this case reports bytes by message type",
    },
  ];
  const made = wanted.map((chart) => ({...chart, figure: figure(chart, toDraw)}));
  const missing = made.filter((chart) => chart.figure === null);
  const [quality, ...others] = made.map((chart) => chart.figure);
  return [
    element("div", {class: "charts"}, quality, timelineFigure(one), ...others),
    ...missing.map(
        ({title, why}) => element(
            "p", {class: "soft small"}, `Not shown: ${title.charAt(0).toLowerCase()}${title.slice(1)} (${why}).`))
  ];
}

/// Void and failed runs with their reasons, and valid ones that never reached the target.
function runNotes(one) {
  const notes = one.levels
                    .flatMap((level) => level.runs.map((run) => {
                      const which = `${level.name}, repeat ${number(run.repeat) ?? "?"}: `;
                      if (run.ended !== "done")
                        return `${which}${run.ended}${text(run.why) === "" ? "" : `: ${run.why}`}`;
                      if (number(run.time_to_target) !== null) return null;
                      return hasTarget(one, run) ? `${which}valid, but it never reached the target` :
                                                   `${which}valid, but the baseline has no valid run in this repeat`;
                    }))
                    .filter((note) => note !== null);
  const count = sum(one.levels.map((level) => doneRuns(level).length));
  const all = count === 1 ? "The only run is valid" : `All ${count} runs are valid`;
  if (notes.length === 0) return count === 0 ? null : element("p", {class: "small"}, `${all} and reached the target.`);
  return element(
      "div", {class: "small"}, element("h3", {}, "Runs that are void, failed or never reached the target"),
      element("ul", {class: "plain"}, ...notes.map((note) => element("li", {}, note))));
}

function settingsTable(one, looks) {
  const rows = one.levels.map(
      (level) => element(
          "tr", {}, element("th", {scope: "row"}, swatch(looks, level.name), level.name),
          element("td", {class: "text", "data-name": "level"}, text(level.level) || NONE),
          element(
              "td", {"data-name": "max staleness"}, number(level.max_lag) === null ? NONE : String(level.max_lag)),
          element(
              "td", {class: "text wrap", "data-name": "settings"},
              list(level.settings).length === 0 ? NONE :
                                                  element("code", {}, list(level.settings).map(text).join(" ")))));
  return element(
      "details", {class: "small"}, element("summary", {}, "Settings of the levels"),
      element(
          "div", {class: "scroll"},
          element(
              "table", {class: "cards"},
              element(
                  "thead", {},
                  element(
                      "tr", {},
                      ...[["name", "text"], ["level", "text"], ["max staleness", ""], ["settings", "text"]]
                          .map(([name, kind]) => element("th", {class: kind, scope: "col"}, name)))),
              element("tbody", {}, ...rows))));
}

function caseSection(one, index, looks, within, toDraw) {
  const encryption = {true: ", encrypted (at strong only with the transport channel)", false: ", unencrypted"};
  const pace = number(one.pace);
  const ratio = number(one.compute_to_bytes);
  const network = object(one.network).phases ? phasesText(networkPhases(one)) : networkText(one.network);
  const measure = `time until ${isTimedToEnd(one) ? "the end, if the final" : "the"} ${metricName(one)} is within ` +
      `${percentText(toleranceOf(one, within))} of the baseline's final value`;
  const slow = one.straggler_phases ? phasesText(stragglerPhases(one)) : stragglersText(one.stragglers, one.ranks);
  return element(
      "section", {class: "case", id: anchor(index)}, element("h2", {}, titleOf(one)),
      text(one.about) === "" ? null : element("p", {}, text(one.about)), factList([
        ["Workers", number(one.ranks) === null ? "" : `${one.ranks}${encryption[one.encrypted] ?? ""}`],
        [
          "Workload",
          [
            text(one.data), text(one.solver), number(one.epochs) === null ? "" : plural(one.epochs, "epoch"),
            one.metric ? `${metricName(one)} (${one.smaller_is_better === false ? "larger" : "smaller"} is better)` : ""
          ].filter((part) => part !== "")
              .join(", ")
        ],
        ["Measure", measure],
        ["Network", network + (ratio === null ? "" : `; compute-to-communication ratio ${ratioText(ratio)}`)],
        ["Stragglers", slow],
        ["Pauses", one.pauses ? pausesText(object(one.pauses)) : ""],
        [
          "Pace",
          pace ? `each step lasts at least ${pace}${TIMES} its CPU time, as if each worker had its own machine` : ""
        ],
        ["Baseline", text(one.baseline)],
        ["Longest drift", one.levels.some(({control}) => control === "sentinel") ? driftText(one) : ""],
      ]),
      caseLines(one, looks, within), ...caseCharts(one, looks, within, toDraw), runNotes(one), settingsTable(one, looks));
}

function networkSection(results, looks, toDraw) {
  const networked = results.cases.filter((one) => one.network !== null && one.network !== undefined);
  if (networked.length < 2) return null;
  const made = figure(
      {
        title: "Relative time versus compute-to-communication ratio",
        about: "The time that each level needs relative to the baseline, from a slow network (left) to a fast one " +
            "(right). There is one curve per level and one-way latency. Error bars show the range of the repeats.",
        make: () => networkChart(results.cases, looks),
        isWide: true,
      },
      toDraw);
  const leftOut = "This chart is not shown, because fewer than two cases with an emulated network have both a time " +
      "ratio and a compute-to-communication ratio.";
  return element(
      "section", {}, element("h2", {}, "Effect of bandwidth and latency"),
      made === null ? element("p", {class: "soft small"}, leftOut) : element("div", {class: "charts"}, made));
}

function show(results) {
  const looks = new Looks(results.cases);
  const toDraw = [];
  const within = number(results.target_within) ?? 0;
  const parts = [head(results)];
  if (results.cases.length > 0) {
    parts.push(
        inShort(results, looks), tableOfAll(results, looks), networkSection(results, looks, toDraw),
        ...results.cases.map((one, index) => caseSection(one, index, looks, within, toDraw)));
  }
  document.getElementById("page").append(...parts.filter((part) => part !== null));
  if (toDraw.length === 0) return;
  useColors();
  for (const {canvas, make} of toDraw) draw(canvas, make);
  window.matchMedia("(prefers-color-scheme: dark)").addEventListener("change", drawAgain);
}

show(JSON.parse(document.getElementById("results").textContent));
