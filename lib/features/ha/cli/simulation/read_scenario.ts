// SPDX-License-Identifier: GPL-2.0-or-later
import { DEFAULT_HA_SETTINGS } from "../../model/decide/types.ts";
import {
  type EventKind,
  HOST_EVENTS,
  INSTANT_EVENTS,
  type Scenario,
  type ScenarioEvent,
  type ScenarioHost,
  type ScenarioVm,
  VM_EVENTS,
} from "../../model/simulate/scenario.ts";
import { VirtxError } from "../../../../model/error.ts";
import { DEFAULT_HA_POLICY } from "../../../../model/cluster/ha_record.ts";
import { MEMORY_MAX_MIB } from "../../../../model/limits.ts";
import { LABEL, LABEL_RULE, NO_RULES } from "../../../../model/placement_rules.ts";
import { Issues } from "../../../../model/rules.ts";
import { didYouMean } from "../../../../model/suggest.ts";
import { Field } from "../../../../cli/definition/field.ts";
import {
  MAX_LENGTH,
  pasteIssues,
  plainSource,
  SyntaxMistake,
  WHOLE,
} from "../../../../cli/definition/syntax.ts";
import { parseYaml } from "../../../../cli/definition/syntax_yaml.ts";
import { parseDuration } from "../../../../cli/output/units.ts";

/** Within these limits a simulation takes seconds. */
const HOSTS_MAX = 32, VMS_MAX = 200, EVENTS_MAX = 200, TIME_MAX_S = 7_200, BY_MAX_S = 600;

const KEYS = {
  io_timeout: [],
  watchdog_fire_timeout: [],
  watchdog: [],
  fence_devices: [],
  boot: [],
  hosts: [],
  vms: [],
  events: [],
} as const;
const HOST_KEYS = { name: [], memory: [], old: [] } as const;
const VM_KEYS = {
  name: [],
  host: [],
  memory: [],
  priority: [],
  order: [],
  start_order: [],
  start_delay: [],
  max_restarts: [],
  max_host_losses: [],
  affinity: [],
  anti_affinity: [],
  leased: [],
} as const;
const EVENT_KEYS = { at: [], what: [], host: ["hosts"], vm: [], for: [], by: [] } as const;
const KINDS = [...Object.keys(HOST_EVENTS), ...Object.keys(VM_EVENTS), "ha-freeze"] as EventKind[];

/**
 * Reads a scenario in YAML; example.ts shows all of its fields.
 * @param where the text is from, for messages
 * @throws VirtxError invalid, with an issue for each mistake
 */
export function readScenario(text: string, where: string): Scenario {
  const issues = new Issues();
  let scenario;
  try {
    if (text.length > MAX_LENGTH) {
      throw new SyntaxMistake(WHOLE, `must have at most ${MAX_LENGTH} characters`);
    }
    scenario = scenarioIn(new Field(issues, "", parseYaml(plainSource(text))));
  } catch (error) {
    if (!(error instanceof SyntaxMistake)) throw error;
    issues.add(error.place, error.message);
  }
  if (scenario !== undefined && issues.found.length === 0) return scenario;
  const message = `Cannot use ${where} as a scenario (virtx simulate --example prints one)`;
  throw new VirtxError("invalid", message, { issues: [...pasteIssues(plainSource(text)), ...issues.found] });
}

function scenarioIn(field: Field): Scenario | undefined {
  const table = field.table(KEYS, "a table of hosts, vms and events");
  if (table === undefined) return undefined;
  const list = (key: "hosts" | "vms" | "events", max: number) => {
    const found = table.get(key) ?? table.missing(key), items = found?.items();
    if (items === undefined || (items.length >= 1 && items.length <= max)) return items ?? [];
    return found?.refuse(`must have 1 to ${max} items`) ?? [];
  };
  const taken = new Set(["all", "cluster"]);
  const hosts = list("hosts", HOSTS_MAX).flatMap((item) => hostIn(item, taken) ?? []);
  const hostNames = hosts.map(({ name }) => name);
  const vms = list("vms", VMS_MAX).flatMap((item) => vmIn(item, taken, hostNames) ?? []);
  const vmNames = vms.map(({ name }) => name);
  return {
    timing: {
      ioTimeoutS: secondsIn(table.get("io_timeout"), 1, 60) ?? 10,
      fireTimeoutS: secondsIn(table.get("watchdog_fire_timeout"), 5, 300) ?? 60,
    },
    settings: DEFAULT_HA_SETTINGS,
    hasWatchdog: table.get("watchdog")?.flag() ?? true,
    hasFenceDevices: table.get("fence_devices")?.flag() ?? false,
    bootS: secondsIn(table.get("boot"), 1, 900) ?? 60,
    hosts,
    vms,
    events: list("events", EVENTS_MAX).flatMap((item) => eventIn(item, hostNames, vmNames) ?? []),
  };
}

function hostIn(field: Field, taken: Set<string>): ScenarioHost | undefined {
  const table = field.isTable ? field.table(HOST_KEYS, "a table") : undefined;
  const name = newName(table === undefined ? field : table.get("name") ?? table.missing("name"), taken);
  const memoryMiB = table?.get("memory")?.size(1, MEMORY_MAX_MIB) ?? 65_536;
  return name === undefined ? undefined : { name, memoryMiB, isOld: table?.get("old")?.flag() ?? false };
}

function vmIn(field: Field, taken: Set<string>, hosts: readonly string[]): ScenarioVm | undefined {
  const table = field.table(VM_KEYS, "a table such as {name: web1, host: virt1}");
  if (table === undefined) return undefined;
  const count = (key: keyof typeof VM_KEYS, min: number) =>
    within(table.get(key), table.get(key)?.count(), min, 1_000);
  const startOrder = within(table.get("start_order"), table.get("start_order")?.count(), 0, 9_999);
  const startDelayS = secondsIn(table.get("start_delay"), 0, 3_600);
  const groups = (key: keyof typeof VM_KEYS) =>
    oneOrMany(table.get(key)).flatMap((item) => labelIn(item) ?? []);
  return {
    name: newName(table.get("name") ?? table.missing("name"), taken) ?? "",
    host: choiceIn(table.get("host") ?? table.missing("host"), hosts, "one of the hosts") ?? "",
    memoryMiB: table.get("memory")?.size(1, MEMORY_MAX_MIB) ?? 1_024,
    policy: {
      ...DEFAULT_HA_POLICY,
      priority: count("priority", -1_000) ?? DEFAULT_HA_POLICY.priority,
      order: count("order", -1_000) ?? DEFAULT_HA_POLICY.order,
      maxRestarts: count("max_restarts", 0) ?? DEFAULT_HA_POLICY.maxRestarts,
      maxHostLosses: count("max_host_losses", 1) ?? DEFAULT_HA_POLICY.maxHostLosses,
    },
    ...startOrder !== undefined && { startRule: { order: startOrder, delayMs: 1_000 * (startDelayS ?? 0) } },
    rules: { ...NO_RULES, affinity: groups("affinity"), antiAffinity: groups("anti_affinity") },
    isLeased: table.get("leased")?.flag() ?? true,
  };
}

function eventIn(
  field: Field,
  hostNames: readonly string[],
  vms: readonly string[],
): ScenarioEvent | undefined {
  const table = field.table(EVENT_KEYS, "a table such as {at: 10s, what: power-cut, host: virt1}");
  if (table === undefined) return undefined;
  const kind = choiceIn(table.get("what") ?? table.missing("what"), KINDS, "an event of the example");
  if (kind === undefined) return undefined;
  const take = (key: keyof typeof EVENT_KEYS, isNeeded: boolean, isAllowed = isNeeded) => {
    if (!isAllowed) return table.get(key)?.refuse(`must be left out for ${kind}`);
    return table.get(key) ?? (isNeeded ? table.missing(key) : undefined);
  };
  const isOfHosts = kind in HOST_EVENTS, isMigration = kind.endsWith("migrate");
  const host = take("host", isOfHosts || isMigration, isOfHosts || isMigration || kind.startsWith("virsh"));
  const named = isOfHosts ? oneOrMany(host) : [host];
  const by = take("by", kind === "storage-slow" || kind === "promises-late" || kind === "clock-jump");
  return {
    kind,
    atS: secondsIn(take("at", true), 0, TIME_MAX_S) ?? 0,
    forS: secondsIn(take("for", kind === "ha-freeze", !INSTANT_EVENTS.has(kind)), 1, TIME_MAX_S),
    hosts: isOfHosts && host?.value === "all"
      ? hostNames
      : [...new Set(named.flatMap((item) => choiceIn(item, hostNames, "one of the hosts") ?? []))],
    vm: choiceIn(take("vm", kind in VM_EVENTS), vms, "one of the VMs"),
    byS: secondsIn(by, kind === "clock-jump" ? -BY_MAX_S : 1, BY_MAX_S),
  };
}

function oneOrMany(field: Field | undefined): readonly Field[] {
  return field === undefined ? [] : Array.isArray(field.value) ? field.items() ?? [] : [field];
}

function labelIn(field: Field | undefined): string | undefined {
  const text = field?.text();
  return text === undefined || LABEL.test(text) ? text : field?.refuse(LABEL_RULE);
}

function newName(field: Field | undefined, taken: Set<string>): string | undefined {
  const name = labelIn(field);
  if (name === undefined) return undefined;
  if (taken.has(name)) return field?.refuse(`must be another name, because "${name}" is taken`);
  taken.add(name);
  return name;
}

function choiceIn<T extends string>(
  field: Field | undefined,
  choices: readonly T[],
  what: string,
): T | undefined {
  const text = field?.text();
  if (text === undefined) return undefined;
  return choices.find((choice) => choice === text) ??
    field?.refuse(`must be ${what}${didYouMean(text, choices)}`);
}

function within(field: Field | undefined, value: number | undefined, min: number, max: number, unit = "") {
  if (value === undefined || (value >= min && value <= max)) return value;
  return field?.refuse(`must be from ${min} to ${max}${unit}`);
}

/** A time such as 90, 90s or 1m30s, in seconds. */
function secondsIn(field: Field | undefined, min: number, max: number): number | undefined {
  if (field === undefined) return undefined;
  const text = typeof field.value === "object" ? "" : String(field.value);
  let seconds = NaN;
  try {
    seconds = (text.startsWith("-") ? -1 : 1) * parseDuration(text.replace(/^-/, ""), field.name) / 1000;
  } catch (error) {
    if (!(error instanceof VirtxError)) throw error;
  }
  if (Number.isInteger(seconds)) return within(field, seconds, min, max, " seconds");
  return field.refuse("must be a time in whole seconds, such as 30s or 5m");
}
