// How evenly full the servers are: the state of balancing, a plan before anything moves, and its controls.
import { get, post } from "../js/api.js";
import { confirmChange, toast } from "../js/dialogs.js";
import { h } from "../js/dom.js";
import * as f from "../js/format.js";
import { bar, card, flushCard, head, serverLink, table, tag } from "../js/parts.js";
import { planSummary, planTable, useTable } from "../js/use_table.js";

const kTargetsPeriodMs = 30000;
const state = { threshold: "1", rate: "", plan: null, planning: false, problem: "" };
const targets = { plan: null, problem: "", due: 0 };

// Not the page's `load`: the page must show without a login, and while the master is busy with another plan.
async function updateTargets(status, render) {
  if (status.without_names) targets.plan = null;
  if (status.without_names || performance.now() < targets.due) return;
  targets.due = Infinity;
  try {
    Object.assign(targets, { plan: (await post("rebalance", { action: "REBALANCE_PLAN", targets_only: true })).plan, problem: "" });
  } catch (error) {
    Object.assign(targets, { plan: null, problem: error.message });
  }
  targets.due = performance.now() + kTargetsPeriodMs;
  render();
}

function targetsText({ without_names: anonymous, rebalance: balance }) {
  if (anonymous) return "Log in to see the targets";
  if (targets.problem) return `No targets: ${targets.problem}`;
  if (balance.scope && balance.state !== "idle") return "The targets are for all servers and files, not for this plan's scope";
  return "A target is the share of its room for chunks that racks, classes and policies let a server reach";
}

async function parseRate(rate) {
  const { value, warning } = await get("parse", { rate });
  if (warning) toast(warning);
  return value;
}

async function tuning() {
  const request = { threshold_percent: Number(state.threshold) };
  if (!(request.threshold_percent >= 0 && request.threshold_percent <= 100)) throw new Error("The threshold is 0 to 100 percent");
  if (state.rate.trim()) request.bytes_per_second = await parseRate(state.rate);
  return request;
}

// As people write it, if that says it exactly.
function rateText(value) {
  let amount = f.n(value);
  while (amount >= 1024) amount /= 1024;
  return Number.isInteger(amount) ? f.bytes(value) : `${value} B`;
}

async function preview(render) {
  state.planning = true;
  render();
  try {
    state.plan = (await post("rebalance", { action: "REBALANCE_PLAN", ...await tuning() })).plan;
    state.problem = "";
  } catch (error) {
    state.problem = error.message;
  }
  state.planning = false;
  render();
}

const planText = (plan) => (f.n(plan.moves) === 0
  ? (plan.limited_by ? "Nothing can move." : "Nothing to move: every server is within the threshold, and so are its disks.")
  : `${f.plural(plan.moves, "move")} of ${f.bytes(plan.bytes)}${f.n(plan.eta_seconds) ? `, about ${f.about(plan.eta_seconds)}` : ""}; ${f.n(plan.fewest_copies) ? `every chunk keeps at least ${plan.fewest_copies} copies all the time` : "all between the disks of a server"}.`);

const limitNote = (plan) => plan.limited_by && h("p", { class: "note warn" }, `It gets no closer: ${plan.limited_by}`);

function change(title, text, request, label, refresh, outcome) {
  confirmChange({
    title, text, label,
    apply: async () => { await post("rebalance", request); refresh(); return outcome; },
  });
}

async function applyPlan(servers, refresh) {
  let request;
  try { request = await tuning(); } catch (error) { return toast(error.message); }
  confirmChange({
    title: "Balance the servers",
    text: "What is applied is the goal; the moves are found from what is there then. A copy is removed only after the new one is verified and recorded.",
    label: "Apply",
    preview: async () => {
      const { plan } = await post("rebalance", { action: "REBALANCE_PLAN", ...request });
      return { content: [h("p", {}, planText(plan)), limitNote(plan), planSummary(servers, plan)], refused: f.n(plan.moves) === 0 };
    },
    apply: async () => {
      await post("rebalance", { action: "REBALANCE_APPLY", ...request });
      state.plan = null;
      refresh();
      return "The plan is applied; its progress is on this page.";
    },
  });
}

function settings(balance, refresh) {
  confirmChange({
    title: "Settings of balancing", label: "Save",
    fields: (its) => [
      h("label", { class: "field" }, "Rate of all moves together, per second (64MiB; 0: the disks set the pace)",
        h("input", { name: "rate", value: its.rate, oninput: (event) => { its.rate = event.target.value; } })),
      h("label", { class: "field" }, "Only within this window (22:00-06:00; empty: always)",
        h("input", { name: "window", value: its.window, oninput: (event) => { its.window = event.target.value; } })),
      h("label", { class: "check" }, h("input", { type: "checkbox", name: "automatic", checked: its.automatic, onchange: (event) => { its.automatic = event.target.checked; } }),
        `Balance by itself when the spread exceeds ${balance.automatic_threshold_percent} %`),
    ],
    apply: async (its) => {
      const { value: rate, warning } = await get("parse", { rate: its.rate });
      await post("rebalance", { action: "REBALANCE_SET", bytes_per_second: rate, window: its.window.trim(), automatic: its.automatic });
      refresh();
      return warning ? `Saved. ${warning}.` : "Saved.";
    },
  }, { rate: rateText(balance.bytes_per_second), window: balance.window, automatic: balance.automatic });
}

function stateCard(balance) {
  const planned = f.n(balance.planned_bytes), moved = f.n(balance.moved_bytes), running = balance.state === "running";
  const details = [
    ["Plan", balance.state === "idle" ? null : `${balance.by_hand ? "by hand" : "automatic"}, ${f.bytes(moved)}${planned ? ` of ${f.bytes(planned)}` : ""} moved, ${f.plural(balance.moves_running, "move")} under way`],
    ["Last plan", balance.state === "idle" && f.n(balance.number) ? `${f.plural(balance.moved_chunks, "chunk")}, ${f.bytes(moved)} moved` : null],
    ["Scope", balance.scope || (balance.state === "idle" ? null : "all servers and files")],
    ["Rate", `${f.n(balance.bytes_per_second) ? f.rate(balance.bytes_per_second) : "paced by the disks"}${running ? `, now ${f.rate(balance.effective_bytes_per_second)}` : ""}`],
    ["Time left", f.n(balance.progress?.seconds_left) ? f.about(balance.progress.seconds_left) : null],
    ["Waits", balance.yielding],
    ["Automatic", balance.automatic ? `beyond ${balance.automatic_threshold_percent} % of spread` : "off"],
    ["Window", balance.window ? `${balance.window}${balance.in_window ? "" : " (not now)"}` : "always"],
  ];
  return card(null, null, h("div", { class: "list" },
    h("p", { class: "row" }, tag({ running: "info", paused: "warn" }[balance.state] || "ok", balance.state),
      planned > 0 && balance.state !== "idle" && h("span", { class: "grow" }, bar(moved / planned, { kind: "", label: f.percent(moved, planned) })),
      h("span", { class: "muted" }, `spread ${balance.spread_percent.toFixed(2)} % between the fullest and the emptiest server`)),
    h("p", { class: "details small" }, details.map(([name, value]) => value && h("span", {}, h("span", { class: "muted" }, name), " ", value)))));
}

const kFlowKinds = { repair: "repair", drain: "drain", rebalance: "rebalancing", return: "a returned server", policy: "a policy" };

function movingNow({ copy_flows: flows = [] }) {
  return flushCard("Moving now", "the largest groups of copies between servers", h("div", { class: "dense" }, table(
    [{ title: "For" }, { title: "From" }, { title: "To" }, { title: "Chunks", num: true }, { title: "Size", num: true }],
    flows.map((flow) => [kFlowKinds[flow.kind] ?? flow.kind, serverLink(flow.source), serverLink(flow.target), f.count(flow.chunks), f.bytes(flow.bytes)]),
    "No copy is under way")));
}

function pastRuns({ past = [] }) {
  return flushCard("Past runs", null, h("div", { class: "dense" }, table(
    [{ title: "Ended" }, { title: "Took", num: true }, { title: "Started", wide: true }, { title: "Moved", num: true }, { title: "Spread", num: true }, { title: "Result", text: true }],
    past.toReversed().map((run) => [h("span", { class: "nowrap" }, f.dateTime(f.n(run.ended_unix_seconds) * 1000)),
      f.about(f.n(run.ended_unix_seconds) - f.n(run.started_unix_seconds)), run.by_hand ? "by hand" : "automatically",
      f.bytes(run.moved_bytes), `${run.spread_percent.toFixed(2)} %`, run.result]),
    "None has ended yet")));
}

function planForm(servers, refresh, render) {
  const field = (label, name, more) => h("label", { class: "check" }, label,
    h("input", { name, value: state[name], oninput: (event) => { state[name] = event.target.value; }, ...more }));
  return h("form", { class: "row", onsubmit: (event) => { event.preventDefault(); preview(render); } },
    field("Threshold in percent", "threshold", { inputmode: "decimal", size: 4, title: "Every server ends within so many percent of its capacity of its target" }),
    field("Rate per second", "rate", { size: 9, placeholder: "as set" }),
    h("button", { "data-action": "plan", disabled: state.planning }, state.planning ? "Planning…" : "Preview a plan"),
    f.n(state.plan?.moves) > 0 && h("button", { class: "primary", type: "button", "data-action": "apply", onclick: () => applyPlan(servers, refresh) }, "Apply this plan…"),
    state.plan && h("button", { type: "button", "data-action": "close", onclick: () => { state.plan = null; render(); } }, "Close preview"));
}

export default {
  title: "Rebalance",
  enter() { state.plan = null; },
  view({ status, refresh, render }) {
    const balance = status.rebalance;
    updateTargets(status, render);
    const running = balance.state === "running", paused = balance.state === "paused";
    return [
      head("Rebalance",
        paused
          ? h("button", { type: "button", "data-action": "resume", onclick: () => change("Resume balancing", "Moves go on, also the automatic ones.", { action: "REBALANCE_RESUME" }, "Resume", refresh, "Balancing goes on.") }, "Resume")
          : h("button", { type: "button", "data-action": "pause", onclick: () => change("Pause balancing", "Moves under way are finished; no further ones begin, also no automatic ones.", { action: "REBALANCE_PAUSE" }, "Pause", refresh, "Balancing pauses.") }, "Pause"),
        (running || paused) && h("button", { type: "button", "data-action": "cancel", onclick: () => change("Cancel the plan", "Moves under way are finished, the rest is dropped.", { action: "REBALANCE_CANCEL" }, "Cancel the plan", refresh, "The plan is cancelled.") }, "Cancel plan"),
        h("button", { type: "button", "data-action": "settings", onclick: () => settings(balance, refresh) }, "Settings…")),
      stateCard(balance),
      planForm(status.servers, refresh, render),
      state.problem && h("p", { class: "note bad" }, state.problem),
      state.plan
        ? [limitNote(state.plan), flushCard("Planned", planText(state.plan), planTable(status.servers, state.plan, render))]
        : flushCard("Servers", targetsText(status), useTable(status.servers, targets.plan, render)),
      !state.plan && [movingNow(status), pastRuns(balance)],
    ];
  },
};
