"use strict";
// Builds the timeline of a run: bands for the network, stragglers and consistency levels, markers for the decisions,
// and a text list of the same events. It uses HTML elements, not a canvas, so that search and screen readers work.

const LEVELS = ["strong", "bounded", "eventual"];
const MATRICES = ["items", "users"];
const MARKS = {change: "\u25bc", lease: "\u25c6", synchronization: "\u25cf", target: "\u2713"};
/// The events after this many are listed in a collapsed section.
const MAX_VISIBLE_EVENTS = 14;

const timedRecords = (value) => list(value).map(object).filter(({seconds}) => number(seconds) !== null);
const decisionsOf = (run) => object(run.decisions);
const secondsText = (value) => (value < 1 ? `${Number((1e3 * value).toPrecision(3))} ms` : `${threeDigits(value)} s`);
const sentence = (words) => words.charAt(0).toUpperCase() + words.slice(1) + (/^$|[.!?]$/.test(words) ? "" : ".");
const fromSweepText = ({sweep}) => (number(sweep) === null ? "" : `, from sweep ${sweep}`);
const reasonText = ({reason}) => (text(reason) === "" ? "" : `Reason: ${reason}`);

function hasDecisions(level) {
  return ["auto", "sentinel"].includes(level.control) || level.placement === "leased" ||
      doneRuns(level).some((run) => timedRecords(decisionsOf(run).changes).length > 0);
}

function matrixLevelText({level, max_lag: lag}) {
  return text(level) + (level === "bounded" && number(lag) !== null ? `, staleness \u2264 ${lag}` : "");
}

function effectText(change) {
  const effect = object(change.effect);
  const compared = (name, words, form) => {
    const [before, after] = [number(effect[`${name}_before`]), number(effect[`${name}_after`])];
    if (before === null || after === null) return "";
    if (form(before) === form(after)) return `${words} stayed at ${form(after)}`;
    return `${words} went from ${form(before)} to ${form(after)}`;
  };
  const parts = [
    compared("epoch_seconds", "the epoch time", secondsText),
    compared("blocked_share", "time spent waiting", (share) => `${Math.round(100 * share)} %`),
    number(change.cost_seconds) === null ? "" : `the change itself cost ${secondsText(change.cost_seconds)}`
  ].filter((part) => part !== "");
  return parts.length === 0 ? "" : `Effect: ${parts.join("; ")}`;
}

// An event is {seconds, kind, what, details}.

function changeEvent(change) {
  const who = change.by === "operator" ? "an operator" : "auto";
  const what = change.from === change.to ? `${who} keeps ${text(change.to)}` :
                                           `${who} changes ${text(change.from)} to ${text(change.to)}`;
  const details = [reasonText(change), effectText(change)];
  return {seconds: change.seconds, kind: "change", what: what + fromSweepText(change), details};
}

function leaseEvent(move) {
  const what = `${plural(number(move.blocks) ?? list(move.blocks).length, "block")} reassigned${fromSweepText(move)}`;
  return {seconds: move.seconds, kind: "lease", what, details: [reasonText(move)]};
}

function synchronizationEvent(forced) {
  const effect = number(forced.mended_ms) === null ? "The report has no completion time" :
                                                     `Effect: in sync after ${secondsText(forced.mended_ms / 1e3)}`;
  const what = "the sentinel forces a synchronization";
  return {seconds: forced.seconds, kind: "synchronization", what, details: [reasonText(forced), effect]};
}

function decisionEvents(run) {
  const {changes, leases, sentinel} = decisionsOf(run);
  return [
    ...timedRecords(changes).map(changeEvent), ...timedRecords(object(leases).moves).map(leaseEvent),
    ...timedRecords(object(sentinel).synchronizations).map(synchronizationEvent)
  ];
}

/// Returns [name, bands] for the network and the stragglers of the case `one`, each only if it ever slows the run. A
/// band is {seconds, words, look}, and lasts from `seconds` until the next band starts.
function conditionRows(one) {
  return [["network", networkPhases(one)], ["stragglers", stragglerPhases(one)]]
      .filter(([, phases]) => phases.some(({isCalm}) => !isCalm))
      .map(([name, phases]) => [name, phases.map((phase) => ({...phase, look: phase.isCalm ? "calm" : "slowed"}))]);
}

function levelBands(level, run, table) {
  return [{...level, seconds: 0}, ...timedRecords(decisionsOf(run).changes)]
      .map((from) => {
        const setting = object(from[table]);
        const look = LEVELS.includes(setting.level) ? setting.level : "calm";
        return {seconds: from.seconds, words: matrixLevelText(setting), look};
      })
      .filter((band, k, all) => k === 0 || band.words !== all[k - 1].words);
}

/// Returns at most six round times before `end`, for the ticks of the time axis.
function ticksUntil(end) {
  const unit = 10 ** Math.floor(Math.log10(end / 6));
  const step = unit * [1, 2, 5, 10].find((factor) => end / (unit * factor) <= 6.01);
  return Array.from({length: Math.ceil(0.93 * end / step)}, (_, k) => Number((k * step).toPrecision(3)));
}

function tracks(rows, events, end) {
  const percent = (seconds) => 100 * Math.min(Math.max(seconds / end, 0), 1);
  const at = (seconds) => `left: ${percent(seconds)}%`;
  const row = (name, parts) => [element("span", {class: "soft"}, name), element("div", {class: "track"}, ...parts)];
  const band = ({seconds, words, look}, k, all) => {
    const style = `${at(seconds)}; width: ${percent(all[k + 1]?.seconds ?? end) - percent(seconds)}%`;
    return seconds >= end ? null : element("span", {class: `band ${look}`, style, title: words}, words);
  };
  const mark = ({seconds, kind, what}) =>
      element("span", {class: `mark ${kind}`, style: at(seconds), title: what}, MARKS[kind]);
  return element(
      "div", {class: "tracks", "aria-hidden": "true"}, ...row("events", events.map(mark)),
      ...rows.flatMap(([name, bands]) => row(name, bands.map(band))),
      ...row("seconds", ticksUntil(end).map((tick) => element("span", {class: "tick", style: at(tick)}, `${tick}`))));
}

function eventList(events) {
  const item = ({seconds, kind, what, details = []}) => element(
      "li", {}, element("span", {class: "soft"}, `${threeDigits(seconds)} s`),
      element("span", {class: kind, "aria-hidden": "true"}, MARKS[kind] ?? ""),
      element(
          "span", {}, element(kind in MARKS ? "b" : "span", {}, sentence(what)), " ", details.map(sentence).join(" ")));
  const items = [...events].sort((a, b) => a.seconds - b.seconds).map(item);
  const rest = items.splice(MAX_VISIBLE_EVENTS);
  const listOf = (some) => element("ol", {class: "events"}, ...some);
  return [
    listOf(items),
    rest.length === 0 ? null : element("details", {}, element("summary", {}, `${rest.length} more`), listOf(rest))
  ];
}

/// Describes the final division of work among the workers, and how long the sentinel let replicas drift.
function outcomeText(run) {
  const shares = numbers(object(decisionsOf(run).leases).shares);
  const sentinel = object(decisionsOf(run).sentinel);
  const parts = [];
  if (shares.length > 0) parts.push(`final fraction of the work per worker: ${shares.map(percentText).join(", ")}`);
  if (sentinel.enforced === true && longestDrift(run) !== null) {
    parts.push(
        `replicas that were read could drift for at most ${secondsText(longestDrift(run))}; ` +
        `the limit is ${secondsText(number(sentinel.within_ms) / 1e3)}`);
  }
  return parts.map(sentence).join(" ");
}

function timeline(one, level, run) {
  const decided = decisionEvents(run);
  const marked = [...decided];
  if (number(run.time_to_target) !== null)
    marked.push({seconds: run.time_to_target, kind: "target", what: "the target is reached"});
  const end = Math.max(number(run.seconds) ?? 0, ...marked.map(({seconds}) => seconds), 1e-3);
  const conditions = conditionRows(one);
  const phases = conditions.flatMap(
      ([name, bands]) => bands.filter(({seconds}) => seconds > 0 && seconds < end)
                             .map(({seconds, words}) => ({seconds, kind: "phase", what: `${name} now: ${words}`})));
  const levels = MATRICES.map((table) => [table, levelBands(level, run, table)]);
  const start = `the run starts: ${levels.map(([table, [first]]) => `${table} ${first.words}`).join("; ")}`;
  const count = decided.length === 0 ? "no changes" : plural(decided.length, "decision");
  return element(
      "div", {class: "timeline"}, element("h4", {}, `${level.name}, repeat ${number(run.repeat) ?? "?"}: ${count}`),
      tracks([...levels, ...conditions], marked, end),
      ...eventList([{seconds: 0, kind: "phase", what: start}, ...marked, ...phases]),
      outcomeText(run) === "" ? null : element("p", {}, outcomeText(run)));
}

/// Returns the figure with the timelines of the case `one`, or null if none of its levels makes decisions at run time.
function timelineFigure(one) {
  const timelines = one.levels.filter((level) => hasDecisions(level) && medianRun(level) !== null).flatMap((level) => {
    const middle = medianRun(level);
    const others = doneRuns(level).filter((run) => run !== middle).map((run) => timeline(one, level, run));
    const summary = element("summary", {}, `${plural(others.length, "other repeat")} of ${level.name}`);
    return [timeline(one, level, middle), others.length === 0 ? null : element("details", {}, summary, ...others)];
  });
  if (timelines.length === 0) return null;
  const keys = LEVELS.flatMap((name) => [" ", element("span", {class: `band key ${name}`}, name)]);
  const about = element(
      "p", {}, "The run with the median ratio, from start to end. The items and users rows show the consistency " +
          "level of each factor matrix:", ...keys, ". The list below each timeline explains its markers.");
  return element(
      "figure", {class: "wide small"}, element("figcaption", {}, element("h3", {}, "Timeline of decisions"), about),
      ...timelines);
}
