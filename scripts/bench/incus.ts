// SPDX-License-Identifier: GPL-2.0-or-later
import { ApiClient } from "../../lib/http/client.ts";
import { DiskManagement, DiskProvisioning } from "../../lib/model/enums.ts";
import { CliHost } from "../../tests/lab/support/cli_host.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { disk, SMALL_VMDEF } from "../../tests/support/vmdef_examples.ts";
import type { Bench } from "./row.ts";
import { everydayCommands } from "./support/everyday_commands.ts";
import { isBuilt } from "./support/executable.ts";
import { type IncusHost, startIncus } from "./support/incus_host.ts";
import { inTurns, localJobs, shellJobs, type TimedJobs } from "./support/turns.ts";

const ROUNDS = 7;
const BURSTS = 3;
const AT_ONCE = 30;
/** With the burst that warms up. */
const LISTED = AT_ONCE * (BURSTS + 1);
const THIN = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 1024 };

const INCUS_COMMANDS = {
  "CLI create": "incus create --empty cli@",
  "CLI get": "incus info cli@",
  "CLI snapshot": "incus snapshot create cli@ a",
  "CLI snapshot delete": "incus snapshot delete cli@ a",
  "CLI delete": "incus delete cli@",
};

/** What both APIs can do with a stopped instance. */
type Api =
  & Record<"create" | "get" | "snapshot" | "deleteSnapshot" | "delete", (name: string) => Promise<unknown>>
  & { list(): Promise<readonly unknown[]> };

/**
 * Everyday work in turns with Debian 13's Incus. That refuses VMs on a kernel without vhost_vsock, so its
 * instances are empty containers. They have no disk, which makes its times a lower bound.
 */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0 || !await isBuilt()) {
    skip("Incus", "it needs root, and deno task build first");
    return [];
  }
  await using incus = await startIncus();
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  const peer = `Incus ${(await incus.shell("incus --version")).trim()}`;
  // The lab's own client would add the time of checking each answer against the OpenAPI document.
  using client = new ApiClient({ address: cluster.daemon(1).endpoint });
  const ours = ourApi(client, cluster.uuid(1));
  const theirs = incusApi(incus);
  const list = `CLI list of ${LISTED}`;
  return [
    ...await inTurns(ROUNDS, everydayCommands(desk), peer, shellJobs(incus.shell, INCUS_COMMANDS)),
    ...await inTurns(ROUNDS, singleRequests(ours), peer, singleRequests(theirs)),
    ...await inTurns(BURSTS, burst(ours), peer, burst(theirs)),
    ...await inTurns(
      ROUNDS,
      { ...listing(ours), ...shellJobs((line) => desk.must(line), { [list]: "virtx vm list" }) },
      peer,
      { ...listing(theirs), ...shellJobs(incus.shell, { [list]: "incus list" }) },
    ),
  ];
};
export default bench;

function singleRequests(api: Api): TimedJobs {
  return localJobs({
    "API create": (round) => api.create(`api${round}`),
    "API get": (round) => api.get(`api${round}`),
    "API snapshot": (round) => api.snapshot(`api${round}`),
    "API snapshot delete": (round) => api.deleteSnapshot(`api${round}`),
    "API delete": (round) => api.delete(`api${round}`),
  });
}

function burst(api: Api): TimedJobs {
  return localJobs({
    [`API, ${AT_ONCE} creates at once`]: (round) =>
      Promise.all(Array.from({ length: AT_ONCE }, (_, at) => api.create(`many${round}-${at}`))),
  });
}

/** It also shows that all creates and deletes have worked. */
function listing(api: Api): TimedJobs {
  return localJobs({
    async [`API list of ${LISTED}`]() {
      const { length } = await api.list();
      if (length !== LISTED) throw new Error(`${length} instances are listed instead of ${LISTED}`);
    },
  });
}

function ourApi(api: ApiClient, host: string): Api {
  const paths = new Map<string, string>();
  const call = async (method: string, path: string = "", body?: object): Promise<unknown> => {
    const reply = await api.request(method, path, body, { timeoutMs: 300_000 });
    if (reply.status === 202) throw new Error(`${method} ${path} has not waited for its operation`);
    return reply.body;
  };
  return {
    async create(name) {
      const vmdef = { ...SMALL_VMDEF, name, osdisk: disk(`/vms/ds/${name}.qcow2`, THIN) };
      paths.set(name, `/vms/${await call("POST", "/vms", { vmdef, host })}`);
    },
    get: (name) => call("GET", paths.get(name)),
    snapshot: (name) => call("POST", `${paths.get(name)}/snapshots`, { name: "a" }),
    deleteSnapshot: (name) => call("DELETE", `${paths.get(name)}/snapshots?name=a`),
    delete: (name) => call("DELETE", paths.get(name), { deletestorage: true }),
    list: async () => (await call("GET", "/vms") as { items: unknown[] }).items,
  };
}

function incusApi({ call }: IncusHost): Api {
  const instances = "/1.0/instances";
  return {
    create: (name) => call("POST", instances, { name, source: { type: "none" } }),
    get: (name) => call("GET", `${instances}/${name}`),
    snapshot: (name) => call("POST", `${instances}/${name}/snapshots`, { name: "a" }),
    deleteSnapshot: (name) => call("DELETE", `${instances}/${name}/snapshots/a`),
    delete: (name) => call("DELETE", `${instances}/${name}`),
    list: async () => await call("GET", `${instances}?recursion=1`) as unknown[],
  };
}
