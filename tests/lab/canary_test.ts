// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { pemBlocks } from "../../lib/pki/pem.ts";
import { joinCommand } from "../../scripts/lab/bare_host.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { HostProcess } from "../../scripts/lab/host_process.ts";
import { until } from "../../scripts/lab/until.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import type { OpenApiDocument } from "../support/openapi_arbitrary.ts";
import { Canaries, ProcessWatch } from "./support/canaries.ts";
import { Eavesdropper } from "./support/eavesdropper.ts";
import { OutsideTraffic } from "./support/outside_traffic.ts";
import { TestLab } from "./support/test_lab.ts";

const TIMEOUT_MS = 240_000;
const STATE = "/var/lib/virtxd";

const DESK = "b1000000-0000-4000-8000-000000000022";
const desk = (
  password: string,
) => `<domain type='qemu'><name>desk</name><uuid>${DESK}</uuid><memory unit='MiB'>64</memory><vcpu>1</vcpu>
  <os><type arch='x86_64' machine='pc'>hvm</type></os><cpu mode='maximum'/>
  <devices><graphics type='vnc' port='-1' autoport='yes' listen='127.0.0.1' passwd='${password}'/></devices></domain>`;

async function must(host: LabHost, argv: readonly string[], stdin?: string): Promise<string> {
  return await host.exec(argv, { timeoutMs: TIMEOUT_MS, ...(stdin !== undefined && { stdin }) });
}

function newSecret(bytes: number): string {
  return crypto.getRandomValues(new Uint8Array(bytes)).toHex();
}

/** Adds the keys of a host, which belong into its own directories for keys only. */
async function addKeys(canaries: Canaries, host: LabHost): Promise<void> {
  const places = new RegExp(`^${host.name} (${STATE}/pki|/etc/pki)/`);
  const holders = new RegExp(`^virt\\d ${STATE}/pki/authority\\.pem$`); // both hosts hold the CA
  for (const file of ["host.pem", "qemu.pem", "authority.pem"]) {
    const { code, stdout } = await host.run(["cat", `${STATE}/pki/${file}`]);
    if (code !== 0 && file === "authority.pem") continue; // only holders have it
    for (const [at, pem] of pemBlocks(stdout).filter((pem) => pem.includes("PRIVATE")).entries()) {
      const [, first = "", second = ""] = pem.split("\n");
      // The first line of a longer key is mostly the name of its curve.
      canaries.add(
        `key ${at + 1} of ${host.name}'s ${file}`,
        second.startsWith("-") ? first : second,
        file === "authority.pem" ? holders : places,
      );
    }
  }
  canaries.add(
    `the key of ${host.name}'s Serf agent`,
    (await host.exec(["cat", `${STATE}/serf/rpc.key`])).trim(),
    new RegExp(`^${host.name} (${STATE}/serf/rpc.key|/etc/serf/virtxd.json)$`),
  );
}

/** All data that a host's API returns to the owner of a token, by its source. */
async function answersTo(
  token: string,
  host: LabHost,
  ids: readonly string[],
): Promise<ReadonlyMap<string, string>> {
  using client = Deno.createHttpClient({ caCerts: [await host.exec(["cat", `${STATE}/pki/trusted.pem`])] });
  const get = async (path: string): Promise<string> => {
    const headers = { authorization: `Bearer ${token}` };
    const response = await fetch(`https://${host.address}:8080${path}`, {
      client,
      headers,
      redirect: "manual",
    });
    if (response.headers.get("content-type") !== "text/event-stream") return await response.text();
    const reader = response.body?.getReader(); // it never ends, and begins with what there is
    const { value } = await reader?.read() ?? {};
    await reader?.cancel();
    return new TextDecoder().decode(value);
  };
  const { paths }: OpenApiDocument = JSON.parse(await get("/openapi.json"));
  const answers = new Map<string, string>();
  for (const [template, operations] of Object.entries(paths)) {
    if (!("get" in operations)) continue;
    for (const path of new Set(ids.map((id) => template.replaceAll(/\{\w+\}/g, id)))) {
      answers.set(`the answer of ${host.name} to GET ${path}`, await get(path));
    }
  }
  return answers;
}

Deno.test("after typical use, no secret is anywhere but in its place", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2, bare: true });
  const [first, second] = [lab.host(1), lab.host(2)];
  const hosts = [first, second];
  const canaries = new Canaries();
  for (const host of hosts) {
    await must(host, ["tee", "/etc/virtxd/virtxd.toml"], 'domain-type = "qemu"\nlog-level = "debug"\n');
  }
  await using watches = new AsyncDisposableStack();
  const outside = await Promise.all(hosts.map(async (host) => watches.use(await OutsideTraffic.watch(host))));
  const sent = () => outside.flatMap(({ packets }) => packets);
  const processes = await Promise.all(hosts.map(async (host) => watches.use(await ProcessWatch.start(host))));

  await step("a cluster is made, and used with all kinds of secrets", async () => {
    const invitation = joinCommand(await must(first, ["virtxd", "init", "--force"]));
    canaries.add("a join token", invitation[2] ?? "", /^virt2 command line of .* join /);
    await must(second, [...invitation, "--force"]);
    await until(
      "virt2 to list both hosts",
      async () => {
        const { stdout } = await second.run(["virtx", "host", "list", "--state", "active", "-o", "name"]);
        return stdout.trim().split("\n").length === 2 || undefined;
      },
      TIMEOUT_MS,
      1_000,
    );
    for (const host of hosts) await addKeys(canaries, host);
    const [gossipKey = ""] = JSON.parse(await first.exec(["cat", `${STATE}/serf/keyring.json`]));
    canaries.add("the key of gossip", gossipKey, new RegExp(`^virt\\d ${STATE}/serf/keyring.json$`));
  });
  const rpcKey = await first.exec(["cat", `${STATE}/serf/rpc.key`]);
  await using gossip = await Eavesdropper.start(first, rpcKey);

  const { stdout: admin, stderr: hint } = await first.run([
    "virtx",
    "token",
    "create",
    "ada",
    "--role",
    "admin",
  ]);
  const viewer = await must(first, ["virtx", "token", "create", "eve"]);
  canaries.add(
    "the token of an administrator",
    admin.trim(),
    /^virt2 \/home\/ada\/credentials\/[^/]+\.token$/,
  );
  canaries.add("the token of a viewer", viewer.trim());
  const [seed, screen, passphrase] = [newSecret(12), `~${newSecret(4).slice(1)}`, newSecret(12)];
  canaries.add(
    "a password for cloud-init",
    seed,
    /^virt\d (\/home\/user-data|\/vms\/ds\/ci\/[^/]+\/seed\.iso)$/,
  );
  canaries.add("a password of a screen", screen, /^virt1 (\/etc|\/run)\/libvirt\/qemu\/desk\.xml$/);
  canaries.add("the passphrase of a backup", passphrase);

  await step("people log in, and start, change and look at VMs", async () => {
    const [, fingerprint = ""] = /--fingerprint (\S+)/.exec(hint) ?? [];
    const virtx = ["env", "VIRTX_CONFIG=/home/ada/config.toml", "virtx"];
    await must(second, [...virtx, "login", "virt1", "--fingerprint", fingerprint], admin);
    await must(second, [
      ...virtx,
      ..."vm create --name web1 --host virt1 --memory 64MiB --disk size=8MiB".split(" "),
    ]);
    await must(second, ["tee", "/home/user-data"], `#cloud-config\npassword: ${seed}\n`);
    await must(second, [...virtx, "vm", "start", "web1", "--user-data", "/home/user-data"]);
    await must(first, ["tee", "/run/desk.xml"], desk(screen));
    await must(first, ["virsh", "define", "/run/desk.xml"]);
    await first.exec(["rm", "/run/desk.xml"]);
    await until(
      "desk to be known",
      async () => (await second.run([...virtx, "vm", "get", "desk"])).code === 0 || undefined,
      TIMEOUT_MS,
      1_000,
    );
    await must(second, [...virtx, "vm", "update", "desk", "--memory", "96MiB"]);
    await must(second, [...virtx, "vm", "start", "desk"]);
    for (const words of [["vm", "stop", ""], ["token", "revoke", ""], ["operation", "get", ""]]) {
      await must(second, [...virtx, "complete", "--", ...words]);
    }
    await must(first, ["virtx", "cluster", "backup", "/home/backup"], `${passphrase}\n`);
    await must(second, [...virtx, "vm", "kill", "web1", "--yes"]);
  });

  const search = async () => {
    const operation = (await must(first, ["virtx", "operation", "list", "-o", "name"])).split("\n")[0] ?? "";
    const web = JSON.parse(await must(first, ["virtx", "vm", "get", "web1", "-o", "json"])).uuid;
    const ids = [DESK, web, first.record.uuid, operation];
    const answers = await Promise.all(hosts.map((host) => answersTo(viewer.trim(), host, ids)));
    return [
      ...(await Promise.all(hosts.map((host) => canaries.inFiles(host)))).flat(),
      ...processes.flatMap((watch) => watch.find(canaries)),
      ...answers.flatMap((all) => [...all]).flatMap(([place, text]) => canaries.inText(place, text)),
      ...canaries.inText("gossip", gossip.heard),
    ].sort();
  };
  await step("none of them is where it does not belong", async () => {
    assert.match(gossip.heard, /^V[EI] /m, "the changes were heard");
    assert.deepEqual(await search(), []);
  });
  await step("nothing was sent to anybody but the hosts of the cluster", async () => {
    assert.deepEqual(sent(), []);
    await second.run(["curl", "--silent", "--max-time", "1", "http://192.0.2.1"]);
    await until("a packet to be seen", () => sent().join().includes("192.0.2.1") || undefined, TIMEOUT_MS);
  });
  await step("one that is put into a wrong place is found there", async () => {
    await must(second, ["tee", "/var/log/other.log"], `token=${viewer}`);
    await using _process = await HostProcess.spawn(first, ["sleep", "600"], { env: { PASS: passphrase } });
    const shown = "the passphrase of a backup in virt1 environment of sleep 600";
    const isShown = () => processes.some((watch) => watch.find(canaries).includes(shown));
    await until("the process to be seen", () => isShown() || undefined, TIMEOUT_MS);
    const found = await search();
    assert.ok(found.includes("the token of a viewer in virt2 /var/log/other.log"), found.join("\n"));
  });
});
