// SPDX-License-Identifier: GPL-2.0-or-later
import process from "node:process";
import { groupView } from "../../lib/cli/views/problem_list.ts";
import { Health } from "../../lib/diagnostics/health.ts";
import { mailText, summaryOf } from "../../lib/features/notifications/server/message.ts";
import { entryOf, Outbox } from "../../lib/features/notifications/server/outbox.ts";
import type { ClusterProblem } from "../../lib/model/api.gen.ts";
import { msg } from "../../lib/model/message.ts";
import { groupProblems } from "../../lib/model/problem_groups.ts";
import { LocalProblems } from "../../lib/problems/local_problems.ts";
import { type HostView, ProblemList } from "../../lib/problems/problem_list.ts";
import { parse } from "../../lib/wire/check.ts";
import { HostProblemsSchema } from "../../lib/wire/problem_list.ts";
import { RUNTIME_FLAGS } from "../build/runtime_flags.ts";
import { print } from "../progress.ts";
import { atMostTimes, type Bench } from "./row.ts";
import { percentile } from "./support/stall.ts";

const FEW = 1_000;
const MANY = 10_000;
const VMS_PER_HOST = 100;
const ROUNDS = 7;
const RATIO_MAX = 11;
const TARGET = {
  name: "ops",
  id: "ops",
  created: 0,
  url: "smtp://mail",
  to: ["ops@example.org"],
  severity: "warning",
  only: [],
  except: [],
} as const;

interface Site {
  readonly hosts: readonly HostView[];
  /** What each host answers, as JSON. */
  readonly answers: ReadonlyMap<string, string>;
  readonly names: ReadonlyMap<string, string>;
}

/** What it costs one host to list and to mail a problem that every VM has, given the others' answers. */
const bench: Bench = async () => {
  // The daemon's young generation is small. With the default one, only the smaller site would fit into it.
  const flags = RUNTIME_FLAGS.filter((flag) => flag.startsWith("--v8-flags"));
  const args = ["run", "--allow-all", "--no-check", ...flags, import.meta.url];
  const { success, stdout } = await new Deno.Command(Deno.execPath(), { args, stderr: "inherit" }).output();
  if (!success) throw new Error("the measurement has failed");
  const [few, many] = JSON.parse(new TextDecoder().decode(stdout));
  const name = "CPU time to list and mail a problem of 10,000 VMs";
  return [atMostTimes(RATIO_MAX, name, "ms", many, "1,000 VMs", few)];
};
export default bench;

if (import.meta.main) print(JSON.stringify(await medianCpuMs()));

async function medianCpuMs(): Promise<readonly [few: number, many: number]> {
  const few = siteOf(FEW);
  const many = siteOf(MANY);
  const rounds: (readonly [few: number, many: number])[] = [];
  for (let round = 0; round <= ROUNDS; round++) {
    // The same number of VMs in all, so that both sides pay for as much garbage.
    rounds.push([await cpuMs(few, MANY / FEW), await cpuMs(many, 1)]);
  }
  // The first round warms the code up.
  const median = (side: 0 | 1): number => percentile(rounds.slice(1).map((round) => round[side]), 0.5);
  return [median(0), median(1)];
}

async function cpuMs(site: Site, times: number): Promise<number> {
  const before = process.cpuUsage();
  for (let done = 0; done < times; done++) await listAndMail(site);
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1_000 / times;
}

async function listAndMail({ hosts, answers, names }: Site): Promise<void> {
  const list = new ProblemList({
    self: "self",
    hosts: () => hosts,
    local: () => ({ digest: 0, started: 0, uptime: 0, faults: [], events: [] }),
    ask: (host) =>
      Promise.resolve(parse(HostProblemsSchema, JSON.parse(answers.get(host) ?? ""), "its answer")),
    vmName: (uuid) => names.get(uuid),
    clock: Date.now,
    timers: performance,
  });
  await list.update(60_000);
  const answer = JSON.stringify({ items: list.snapshot().problems });
  const { columns } = groupView(Date.now());
  const rows = groupProblems<ClusterProblem>(JSON.parse(answer).items)
    .map((group) => columns.map(({ text }) => text(group)));

  const outbox = new Outbox(TARGET, 0);
  for (const now of [0, 4_000]) outbox.observe(list.snapshot(), { now, time: Date.now(), isSender: true });
  const batch = { notices: outbox.queue, dropped: outbox.dropped };
  const mail = `${summaryOf(batch)}\n${mailText(batch, "virt1")}`;
  outbox.acknowledge(batch.notices.map(entryOf));
  const stored = JSON.stringify(outbox);
  if (
    rows.length !== 1 || !mail.startsWith(`[virtx] WARNING backup_failed: ${names.size} VMs\n`) || !stored
  ) {
    throw new Error(`${names.size} VMs gave ${rows.length} rows, and this mail: ${mail.slice(0, 500)}`);
  }
}

function siteOf(vms: number): Site {
  const names = new Map<string, string>();
  const answers = new Map<string, string>();
  const hosts = Array.from({ length: vms / VMS_PER_HOST }, (_, index): HostView => {
    const uuid = crypto.randomUUID();
    const health = new Health();
    for (let count = 0; count < VMS_PER_HOST; count++) {
      const vm = crypto.randomUUID();
      const name = `web${names.size}`;
      names.set(vm, name);
      health.report(`backup ${vm} nightly`, {
        code: "backup_failed",
        subject: `vm:${vm}`,
        objects: ["backup-jobs/nightly"],
        reason: msg`Cannot back up VM "${name}": only ${count} MiB are free in pool ${"/vms/ds/backups"}`,
      });
    }
    const answer = new LocalProblems({ self: uuid, health, clock: Date.now, timers: performance }).read();
    answers.set(uuid, JSON.stringify(answer));
    return { uuid, name: `virt${index}`, digest: answer.digest, conditions: [] };
  });
  return { hosts, answers, names };
}
