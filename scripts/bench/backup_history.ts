// SPDX-License-Identifier: GPL-2.0-or-later
import { addPastBackups } from "../../tests/support/past_backups.ts";
import { atMostTimes, type Bench, type BenchRow } from "./row.ts";
import { isBuilt } from "./support/executable.ts";
import { cheapest, type Cost, type SlowHost, startSlowHost } from "./support/slow_host.ts";

const ROUNDS = 3;
/** With 1,000 backups of one VM, these make 10,000. A search by name has to consider each deleted VM. */
const DELETED_VMS = 100;
const BACKUPS_EACH = 90;

/** The requests for one VM's backups among 10 and among 10,000, on a model of NFS with 0.5 ms per request. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0 || !await isBuilt()) {
    skip("a year of backups", "it needs root, and deno task build first");
    return [];
  }
  await using host = await startSlowHost(0.5);
  const addVm = async (name: string, count: number): Promise<{ model: string; backup: string }> => {
    await host.virtx(`vm create --name ${name} --memory 64MiB --disk size=1MiB`);
    const [{ uuid, backup }] = JSON.parse(await host.virtx(`vm backup ${name} -o json`));
    const model = `${host.exported}/ds/.virtxd/backups/${uuid}/${backup}`;
    addPastBackups(model, { uuid, name }, count - 1);
    return { model, backup };
  };
  const { model, backup } = await addVm("young", 10);
  await addVm("listed", 10);
  addPastBackups(model, { uuid: crypto.randomUUID(), name: "gone" }, 2);
  const few = await measure(host, "young", backup);
  for (let n = 0; n < DELETED_VMS; n++) {
    addPastBackups(model, { uuid: crypto.randomUUID(), name: `deleted${n}` }, BACKUPS_EACH);
  }
  const old = await addVm("old", 1_000);
  // The daemon reads each manifest of a VM once after its start.
  const first = await host.cost("vm backup old");
  const rows: BenchRow[] = [{
    name: "first backup after a start, of 1,000",
    value: first.requests.length,
    unit: "requests",
  }];
  for (const [what, cost] of await measure(host, "old", old.backup)) {
    const { requests = [], cpuMs = NaN } = few.get(what) ?? {};
    rows.push(
      atMostTimes(
        1.5,
        `10,000 backups: ${what}`,
        "requests",
        cost.requests.length,
        "10 backups",
        requests.length,
      ),
      atMostTimes(1.5, `10,000 backups: ${what}, CPU`, "ms", cost.cpuMs, "10 backups", cpuMs),
    );
  }
  const perDelete = async (count: number): Promise<number> => {
    // The background check of the 1,000 backups can fall into one round, but not into two.
    const rounds: Cost[] = [];
    for (const vm of [`first${count}`, `second${count}`]) {
      await addVm(vm, count);
      rounds.push(await host.cost(`backup delete ${vm} --all --yes`));
    }
    return cheapest(rounds).requests.length / count;
  };
  rows.push(
    atMostTimes(1.5, "delete 100 backups, each", "requests", await perDelete(100), "10", await perDelete(10)),
  );
  return rows;
};
export default bench;

async function measure(host: SlowHost, vm: string, backup: string): Promise<ReadonlyMap<string, Cost>> {
  const commands = {
    "vm get": `vm get ${vm}`,
    "verify one": `backup verify ${vm} --backup ${backup}`,
    "backup": `vm backup ${vm}`,
    "restore": `backup restore ${vm} --yes`,
    "list 10 of one VM": "backup list listed -o json",
    "the same with a note on deleted VMs of its name": "backup list listed",
    "restore a deleted VM": `backup restore gone --name ${vm}-copy@`,
  };
  const costs = new Map<string, Cost>();
  for (const [what, line] of Object.entries(commands)) {
    const rounds: Cost[] = [];
    for (let round = 0; round < ROUNDS; round++) rounds.push(await host.cost(line.replace("@", `${round}`)));
    costs.set(what, cheapest(rounds));
  }
  return costs;
}
