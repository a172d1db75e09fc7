// SPDX-License-Identifier: GPL-2.0-or-later
/** Each request is sent as a dry run, which must change nothing, and then for real, with the same outcome. */
import assert from "node:assert/strict";
import { DiskManagement, DiskProvisioning, NetModel, NetType } from "../../lib/model/enums.ts";
import { poolId } from "../../lib/model/storage/pool.ts";
import { until } from "../../scripts/lab/until.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { untilJoined } from "../lab/support/leased_lab.ts";
import { Lun } from "../lab/support/lun.ts";
import { addressTowards, SmtpServer } from "../support/smtp_server.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { BMC_PASSWORD, BMC_USER, emptyMachine, RedfishBmc } from "../support/bmc.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { differenceOf, dryRunRoutes, findingsIn } from "../support/dry_run_comparison.ts";
import { disk, LEASED, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { HostState } from "./support/host_state.ts";

Deno.test("a dry run changes nothing, and is refused like its change", async (t) => {
  await using lun = await Lun.create(64, "naa.600140500000000000000000000000d7");
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  for (const n of [1, 2]) await lun.map(lab.host(n), "/dev/mapper/data");
  await using cluster = await LabCluster.start(lab, {
    args: ["--block-devices", "/dev/mapper/*,/dev/loop*"],
  });
  await untilJoined(cluster);
  const [one, two, nobody] = [cluster.uuid(1), cluster.uuid(2), crypto.randomUUID()];
  const step = dependentSteps(t);
  const hosts = await Promise.all([1, 2].map((n) => HostState.of(lab.host(n))));
  const state = () => hosts.flatMap((host) => host.lines());
  const asked = new Set<string>();

  /** Host 2 is asked, so most requests are forwarded. */
  async function send(request: string, body: unknown) {
    const [method = "", path = ""] = request.split(" ");
    const headers = {
      "content-type": request.startsWith("PUT /uploads/") ? "application/octet-stream" : "application/json",
    };
    const response = await cluster.daemon(2).fetch(path, {
      method,
      headers,
      body: JSON.stringify(body ?? null),
    });
    const text = await response.text();
    const answer = text === "" ? undefined : JSON.parse(text);
    const findings = findingsIn(response, answer);
    // Some dry runs list their obstacles in a successful answer.
    const refusal = response.ok ? findings.refusal : `${answer.code}: ${answer.detail}`;
    const operation = response.headers.get("x-virtx-operation");
    return { ok: response.ok, answer, refusal, findings, operation };
  }

  async function sendDry(request: string, body?: unknown) {
    asked.add(request.replace(/\?.*/, ""));
    // The previous request's entry in the operation log reaches the registry in the background.
    let before: string[] = [];
    const isStill = () => {
      const earlier = before;
      before = state();
      // A changed access list also takes a moment to reach the other host.
      const accessLists = new Set(before.filter((line) => line.endsWith(" /var/lib/virtxd/access.json")));
      return earlier.join() === before.join() && accessLists.size <= 1 || undefined;
    };
    await until("the hosts to settle", isStill, 60_000, 450);
    const answer = await send(
      `${request}${request.includes("?") ? "&" : "?"}dry_run=true`,
      body,
    );
    const changed = new Set(before).symmetricDifference(new Set(state()));
    assert.deepEqual([...changed], [], request);
    return answer;
  }

  /** Returns why the dry run is refused, if it is. */
  async function dry(request: string, body?: unknown): Promise<string | undefined> {
    return (await sendDry(request, body)).refusal;
  }

  async function passes(request: string, body?: unknown) {
    const { refusal, findings } = await sendDry(request, body);
    assert.equal(refusal, undefined, request);
    const real = await send(request, body);
    assert.equal(differenceOf(findings, real.findings), undefined, request);
    return real;
  }

  async function fails(request: string, body: unknown, reason: RegExp): Promise<void> {
    const { ok, refusal } = await sendDry(request, body);
    assert.match(refusal ?? `${request} passes`, reason);
    const real = await send(request, body);
    if (ok) assert.match(real.refusal ?? `${request} passes`, reason);
    else assert.equal(real.refusal, refusal);
  }

  /** For a change that cannot be repeated. */
  async function passesOnce(request: string, body: unknown, reason: RegExp) {
    const real = await passes(request, body);
    await fails(request, body, reason);
    return real;
  }

  const thin = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 8 };
  const vmdef = { ...SMALL_VMDEF, ...LEASED, osdisk: disk("/vms/ds/small.qcow2", thin) };
  const uuid = await cluster.daemon(1).json<string>("POST", "/vms", { vmdef, host: one });
  const vm = `/vms/${uuid}`;
  await cluster.agreed();

  await step("tags, batches, adoption and cluster tests", async () => {
    await passes(`POST ${vm}/tags`, { set: [{ name: "env", value: "prod" }] });
    await fails(`PUT /batches/${nobody}`, { mode: "stop" }, /no_such_operation/);
    const directory = "/var/lib/libvirt/images";
    await lab.host(1).exec(["mkdir", "-p", directory]);
    await passes(`POST /hosts/${one}/directories`, { directory });
    await passesOnce(`DELETE /hosts/${one}/directories?directory=${directory}`, null, /adopted/);
    await fails("POST /cluster/tests", { hosts: [nobody] }, /host/);
    assert.equal(await dry("POST /cluster/tests", {}), undefined);
    await passes("DELETE /blocked-connections");
  });

  /** Creates another VM on host 1, and returns its definition and its path. */
  async function another(name: string, more: object = {}) {
    const vmdef = { ...SMALL_VMDEF, name, osdisk: disk(`/vms/ds/${name}.qcow2`, thin), ...more };
    const { answer } = await passes("POST /vms", { vmdef, host: one });
    await cluster.agreed();
    return { vmdef, path: `/vms/${answer}`, uuid: String(answer) };
  }

  await step("definitions", async () => {
    const { vmdef, path, uuid } = await another("first");
    await fails("POST /vms", { vmdef: { ...vmdef, name: "second" }, host: one }, /first\.qcow2/);
    await passes(`PUT ${path}`, { vmdef: { ...vmdef, memory: { total: 96, hp: false } } });
    await fails(`PUT ${path}`, { vmdef: { ...vmdef, name: SMALL_VMDEF.name } }, /name/);
    await passes(`POST ${path}/modernize`);
    await fails(`POST /vms/${nobody}/secure-boot/enroll`, null, /no_such_vm/);
    await passes("POST /vms/import", { host: one, vm: uuid });
    await passes("POST /batches", {
      route: "POST /vms/{uuid}/tags",
      items: [{ uuid }],
      body: { remove: ["a"] },
    });

    const { answer: { name: backup } } = await passes(`POST ${path}/backups`);
    await passes(`POST ${path}/restore`, { backup });
    await fails(`POST ${path}/backups/restore`, { backup, host: one }, /first/);
    const copy = await passes(`POST ${path}/backups/restore`, { backup, name: "copy", host: one });
    await passes(`DELETE ${path}/backups?name=${backup}`);

    const ova = "/vms/ds/first.ova";
    await passes(`POST ${path}/ova`, { path: ova });
    const proposal = await cluster.daemon(1).json<{ vmdef: object }>("GET", `/ova?path=${ova}`);
    await fails("POST /ova/import", { ova, vmdef: proposal.vmdef, host: one }, /name/);
    const imported = await passes("POST /ova/import", {
      ova,
      vmdef: { ...proposal.vmdef, name: "back" },
      host: one,
    });
    await fails("POST /launch", { vmdef, host: one, ssh_timeout: 0 }, /first/);

    await fails(`POST ${path}/runstate/migrate`, { host: one, migration_type: 0 }, /./);
    await passes(`POST ${path}/runstate/migrate`, { host: two, migration_type: 0 });
    await until(
      "the VM to arrive",
      async () => (await lab.host(2).run(["virsh", "domstate", uuid])).code === 0 || undefined,
      60_000,
    );
    await cluster.agreed();
    for (const each of [uuid, copy.answer, imported.answer]) {
      await passes(`DELETE /vms/${each}`, { deletestorage: true, now: true });
    }
    await passes("DELETE /trash");
  });

  await step("isolation and protected backups", async () => {
    const nic = { name: "br0", nettype: NetType.bridge, model: NetModel.virtio, mac: "" };
    const { path } = await another("suspect", { nets: [nic] });
    await passes(`POST ${path}/isolation`);
    await passes(`DELETE ${path}/isolation`);
    await fails(`POST /vms/${nobody}/isolation`, null, /no_such_vm/);
    const backup = `${path}/backups?name=${(await passes(`POST ${path}/backups`)).answer.name}`;
    await passes(`PUT ${backup}`, { protected: true });
    await fails(`DELETE ${backup}`, null, /protected/);
    await passes(`PUT ${backup}`, { protected: false });
    await passes(`DELETE ${backup}`);
    await fails(`PUT ${backup}`, { protected: true }, /no_such_backup/);
    await passes(`DELETE ${path}`, { deletestorage: true, now: true });
  });

  await step("starts that libvirt or QEMU would refuse", async () => {
    const nic = { name: "br0", nettype: NetType.bridge, model: NetModel.virtio, mac: "" };
    const cases: [object, RegExp][] = [[{ nets: [{ ...nic, name: "br77" }] }, /there is no bridge "br77"/]];
    if ((await lab.host(1).exec(["cat", "/proc/sys/vm/overcommit_memory"])).trim() !== "1") {
      cases.push([
        { memory: { total: 2 ** 20, hp: false } },
        /not enough memory: 1 TiB needed|it needs 1 TiB of memory, but this host/,
      ]);
    }
    if (parseInt(await lab.host(1).exec(["virsh", "--version"])) < 11) {
      cases.push([{ nets: [{ ...nic, vlan: 20 }] }, /a VLAN on the Linux bridge "br0" needs libvirt 11/]);
    }
    for (const [more, reason] of cases) {
      const { vmdef, path } = await another("stuck", more);
      await fails(`POST ${path}/runstate/boot`, null, reason);
      await passes(`DELETE ${path}`, { deletestorage: true, now: true });
      assert.match(await dry("POST /vms", { vmdef, host: one, start: true }) ?? "", reason);
    }
  });

  await step("run states", async () => {
    await fails(`POST ${vm}/runstate/reset`, null, /wrong_state/);
    await fails(`POST ${vm}/runstate/restart`, null, /wrong_state/);
    await lab.host(1).exec(["mv", "/vms/ds/small.qcow2", "/vms/ds/away"]);
    assert.match(await dry(`POST ${vm}/runstate/boot`) ?? "", /"\/vms\/ds\/small.qcow2" does not exist/);
    await lab.host(1).exec(["mv", "/vms/ds/away", "/vms/ds/small.qcow2"]);
    await fails(`POST ${vm}/runstate/boot`, { snapshot: "none" }, /no_such_snapshot/);
    await passesOnce(`POST ${vm}/runstate/boot`, null, /wrong_state/);
    await passesOnce(`POST ${vm}/runstate/pause`, null, /wrong_state/);
    assert.match(state().join("\n"), /^state='paused' /m);
    await passesOnce(`DELETE ${vm}/runstate/pause`, null, /wrong_state/);
    for (const signal of ["reset", "nmi", "rescan"]) await passes(`POST ${vm}/runstate/${signal}`);
    await passes(`POST ${vm}/runstate/keys`, { keys: ["a"] });
    await passes(`POST ${vm}/dump`);
    for (
      const [copy, body] of [["template", { name: "live" }], ["ova", { path: "/vms/ds/live.ova" }]] as const
    ) {
      const { findings } = await sendDry(`POST ${vm}/${copy}`, body);
      assert.match(findings.warnings.join(), /only crash-consistent/);
      const { operation } = await send(`POST ${vm}/${copy}`, body);
      const ended = await cluster.daemon(1).json("GET", `/operations/${operation}`);
      assert.equal(differenceOf(findings, findingsIn(new Response(), ended)), undefined, copy);
    }
    await fails(`DELETE ${vm}/runstate/migrate`, null, /not_migrating/);
    await fails(`POST ${vm}/guest/password`, { user: "root", password: "secret" }, /no_guest_agent/);
    await fails(`POST ${vm}/guest/sshkeys`, { user: "root", keys: ["key"] }, /no_guest_agent/);
    for (const task of ["trim", "time"]) await fails(`POST ${vm}/guest/${task}`, null, /no_guest_agent/);
    await fails(`DELETE ${vm}`, null, /wrong_state/);
    await fails(`POST ${vm}/disks/sparsify`, null, /wrong_state/);
    await fails(`POST /leases/${uuid}/break`, null, /lease_held/);
  });

  await step("snapshots and backups", async () => {
    await passesOnce(`POST ${vm}/snapshots`, { name: "a", memory: true }, /duplicate/);
    await passes(`PUT ${vm}/snapshots?name=a`, { description: "tested" });
    await fails(`POST ${vm}/snapshots/revert`, { name: "a" }, /wrong_state/);
    await fails(`POST ${vm}/snapshots/forget`, null, /still has their overlays/);
    await fails(`POST ${vm}/backups`, { pool: "/vms/ds/none" }, /no_such_pool/);
    const first = await passes(`POST ${vm}/backups`), second = await passes(`POST ${vm}/backups`);
    await passes(`POST ${vm}/backups/verify`);
    await fails(`POST ${vm}/backups/test?name=20200101-000000`, null, /no_such_backup/);
    await fails(`DELETE ${vm}/backups?name=${first.answer.name}`, null, /builds on it/);
    await passesOnce(`DELETE ${vm}/backups?name=${second.answer.name}`, null, /no_such_backup/);
    await passes(`POST ${vm}/backups`);
    await passesOnce(`POST ${vm}/backups/fold?name=${first.answer.name}`, null, /no_such_backup/);
    await fails(`DELETE /operations/${first.operation}`, null, /operation_ended/);
    await passesOnce(`DELETE ${vm}/runstate/boot`, { force: 2 }, /wrong_state/);
    await passes(`POST ${vm}/snapshots/revert`, { name: "a" });
    await passesOnce(`DELETE ${vm}/snapshots?name=a`, null, /no_such_snapshot/);
    await passes(`POST ${vm}/snapshots/forget`);
    await passes(`POST ${vm}/backups`);
    await passes(`DELETE ${vm}/backups/tracking`);
    await fails(`DELETE /vms/${nobody}/backups/tracking`, null, /no_such_vm/);
    await passes(`POST ${vm}/disks/sparsify`);
    await passes(`POST /leases/${uuid}/break`);
  });

  await step("images and defaults", async () => {
    await passesOnce(`POST ${vm}/template`, { name: "gold" }, /duplicate/);
    await passesOnce(`POST ${vm}/ova`, { path: "/vms/ds/small.ova" }, /that file already exists/);
    await fails("POST /images", { name: "none", from: "/vms/ds/none.qcow2" }, /does not exist/);
    await passesOnce("POST /images", { name: "plain", from: "/vms/ds/small.qcow2" }, /duplicate/);
    await fails("PUT /uploads/a?file=a&size=9&offset=1", null, /only 0 bytes/);
    await passes("PUT /uploads/a?file=a&size=9");
    await passes("DELETE /uploads/a");
    await passes("DELETE /uploads");
    await passesOnce("DELETE /images/plain", null, /no_such_image/);
    await passes("PUT /defaults/presets/big", { flags: { cpus: ["4"] } });
    await passes("PUT /stack-members/preset%2Fbig", { stack: "shop" });
    const lock = `/stack-locks/${crypto.randomUUID()}?stack=shop`;
    await passes(`POST ${lock}`, { client: "test" });
    await passes(`PUT ${lock}`);
    await passes(`DELETE ${lock}`);
    await passesOnce("DELETE /defaults/presets/big", null, /there is none/);
    await passes("PUT /defaults/offers/%2Fvms%2Fds%2Fa.iso");
    await passesOnce("DELETE /defaults/offers/%2Fvms%2Fds%2Fa.iso", null, /no such offer/);
    await passes("PUT /defaults/catalogue", { url: "https://images.example.org" });
  });

  await step("registration and the trash", async () => {
    await passes(`PUT ${vm}/register`, { host: one });
    await fails(`PUT ${vm}/register`, { host: two }, /vm_on_other_host/);
    await lab.host(1).exec(["virsh", "undefine", uuid]);
    const problem = await until("a problem of the VM", async () => {
      const { items } = await cluster.daemon(2).json<{ items: { id: string }[] }>("GET", "/problems");
      return items.find(({ id }) => id.endsWith(uuid))?.id;
    }, 60_000);
    await passes("POST /problems/mute", { problems: [problem], duration: 3_600 });
    await passes("POST /problems/unmute", { problems: [problem] });
    await fails(
      "POST /problems/mute",
      { problems: [`vm_crashed:vm:${nobody}`], duration: 60 },
      /no open problem/,
    );
    await passes(`PUT ${vm}/register`, { host: one });
    const entry = async () =>
      (await cluster.daemon(1).json<{ items: { id: string }[] }>("GET", "/trash")).items[0]?.id;
    await passes(`DELETE ${vm}`, { deletestorage: true });
    await lab.host(1).exec(["touch", "/vms/ds/small.qcow2"]);
    await fails(`POST /trash/${await entry()}/restore`, { host: one }, /move it away first/);
    await lab.host(1).exec(["rm", "/vms/ds/small.qcow2"]);
    await passesOnce(`POST /trash/${await entry()}/restore`, { host: one }, /no_such_trash_entry/);
    await passes(`DELETE ${vm}`, { deletestorage: true });
    await fails(`POST /trash/${await entry()}/undo`, null, /Cannot undo/);
    await passesOnce(`DELETE /trash/${await entry()}`, null, /no_such_trash_entry/);
    await passes("DELETE /trash");
  });

  await step("storage", async () => {
    const path = `/storage/${lun.id}`, pool = `/storage/${poolId("/dev/virtxd.fast")}`;
    await fails(`PUT ${path}/host`, { host: nobody }, /no_such_host/);
    await passes(`PUT ${path}/host`, { host: one });
    await passes(`DELETE ${path}/host`);
    await passes(`PUT ${path}/fence`, { fence: false });
    await lun.fill();
    assert.equal(await dry(`POST ${path}/wipe`, { mode: "zero" }), undefined);
    assert.equal(await lun.filledMiB(), lun.mib);
    await passes(`POST ${path}/wipe`, { mode: "zero" });
    // Pools on LUNs need device-mapper. Their dry runs pass in kernel_hosts_test.ts.
    await fails(`POST /storage/${nobody}/pool`, { name: "fast" }, /no_such_/);
    await fails("POST /network-pools", { url: "rbd://vms", key: "" }, /invalid/);
    await fails(`DELETE ${pool}/volumes?name=none`, null, /no_such_pool/);
    await fails(`DELETE ${pool}`, null, /no_such_pool/);
    const orphans = `POST /storage/${poolId("/vms/ds/none")}/trash`;
    await fails(orphans, { files: [{ path: "/vms/ds/none.qcow2" }] }, /no_such_pool/);
    await fails("POST /storage", { path: "/vms/ds/none" }, /its check has failed/);
    await passes(`PUT /devices/allowed/${lun.name}`);
    await passesOnce(`DELETE /devices/allowed/${lun.name}`, null, /not in the cluster's list/);
    // These hosts have no open-iscsi.
    const node = { portal: "192.0.2.5", target: "iqn.2026-01.org.example:disks" };
    for (const verb of ["login", "logout"]) await dry(`POST /hosts/${one}/iscsi/${verb}`, node);
    await dry(`POST /hosts/${one}/iscsi/rescan`);
  });

  await step("access and secrets", async () => {
    const token = { name: "ci", role: "viewer", expires: Date.now() + 3_600_000 };
    await passesOnce("POST /tokens", token, /token_exists/);
    await passes("PUT /tokens/ci", { role: "operator" });
    await passesOnce("DELETE /tokens/ci", null, /no_such_token/);
    await passes("PUT /teams/blue", { scope: { private: true } });
    await passesOnce("DELETE /teams/blue", null, /no_such_team/);
    await passesOnce("POST /users", { name: "ada", role: "viewer" }, /token_exists/);
    await passes("PUT /users/ada", { role: "operator" });
    await passes("POST /users/ada/reset", null);
    await passes("POST /users/ada/disable", null);
    await passes("POST /users/ada/enable", null);
    await passes("DELETE /users/ada/sessions", null);
    await passes("DELETE /login/sessions", null);
    await passesOnce("DELETE /users/ada", null, /no_such_user/);
    await passes("PUT /login/policy", { second_factor: true });
    await fails("DELETE /account/sessions/all", null, /no_such_user/);
    const issuer = "https://id.example.org";
    await passes("PUT /oidc", {
      issuer,
      keys: `${issuer}/keys`,
      client: "virtx",
      claim: "groups",
      roles: { viewer: ["a"], operator: [], admin: [] },
    });
    await passes("PUT /oidc/groups/blue", { role: "operator", scope: { name: "blue*" } });
    await passesOnce("DELETE /oidc/groups/blue", null, /no group/);
    await passes("DELETE /oidc");
    const secret = { value: "correct-horse-16", chap: { portal: "192.0.2.5:3260", user: "virtx" } };
    await passes("PUT /secrets/san", secret);
    // The first secret makes the other host add its key to the access list.
    const readers = async (n: number) =>
      (await lab.host(n).exec(["cat", "/var/lib/virtxd/access.json"])).match(/\\"removal\\":/g)?.length;
    const isRead = async () => await readers(1) === 2 && await readers(2) === 2 || undefined;
    await until("both hosts to read the secrets", isRead, 120_000);
    await fails("PUT /secrets/other", secret, /update that one/);
    await passes("PUT /secrets/seed/cloud-init", { value: "#cloud-config\n" });
    const far = "/backup-targets/far", job = "/backup-jobs/night", login = { url: "/vms/far", password: "p" };
    await passes(`PUT ${far}`, { login });
    await fails(`PUT ${far}`, { login: { ...login, password: "typo" } }, /password is wrong/);
    await passes(`PUT ${far}/settings`, { keep: { last: 1 } });
    const [{ vm, name }] = (await (await cluster.daemon(2).fetch("/backups")).json()).items;
    await passes(`POST /vms/${vm}/backups/upload`, { target: "far", name });
    await passes(`POST /vms/${vm}/backups/fetch`, { target: "far", name });
    await passes(`POST ${far}/adopt`, {});
    await passesOnce(`DELETE ${far}/backups?vm=${vm}&backup=${name}`, null, /no_such_backup/);
    await passes(`POST ${far}/check`, { prune: true });
    await passes(`PUT ${job}`, {
      selector: { name: "nothing" },
      schedule: "2:30",
      pool: "/vms",
      target: "far",
    });
    await passes(`POST ${job}/run`);
    await fails(`DELETE ${far}`, null, /uses it/);
    await passesOnce(`DELETE ${job}`, null, /no backup job/);
    await passesOnce(`DELETE ${far}`, null, /no backup target/);
    await passes("PUT /snapshot-jobs/night", { selector: { name: "nothing" }, schedule: "2:30" });
    await passes("POST /snapshot-jobs/night/run");
    await passesOnce("DELETE /snapshot-jobs/night", null, /no snapshot job/);
    for (const path of ["/networks/lan", "/firewalls/web", "/address-sets/office"]) {
      await passesOnce(`POST ${path}`, {}, /it exists/);
      await passes(`PUT ${path}`, {});
      await passesOnce(`DELETE ${path}`, null, /There is no/);
    }
    const forward = { network: "lan", protocol: "tcp", ports: "443", vm: crypto.randomUUID() };
    for (const method of ["POST", "PUT"]) await fails(`${method} /port-forwards/web`, forward, /no network/);
    await fails("DELETE /port-forwards/web", null, /There is no/);
    await fails(`POST /vms/${nobody}/adopt-nics`, null, /no_such_vm/);
    await fails("POST /networks/lan/check", null, /There is no/);
    await passesOnce("DELETE /secrets/san", null, /there is none/);
    await using smtp = await SmtpServer.start({ address: await addressTowards(lab.host(1).address) });
    const target = { name: "ops", url: smtp.url, to: ["ops@example.org"], ca: smtp.ca, only: ["ha_restart"] };
    await passesOnce("POST /notify/targets", target, /already exists/);
    const cacheTargets = () => cluster.daemon(1).json("GET", "/notify/targets");
    await cacheTargets();
    await passes("PUT /notify/targets/ops", { severity: "critical" });
    await cacheTargets();
    await passes("POST /notify/targets/ops/test");
    await passesOnce("DELETE /notify/targets/ops", null, /no notification target/);
    await cacheTargets();
    await passes("POST /cluster/invitations");
  });

  await step("hosts", async () => {
    await passes(`PUT /hosts/${one}/settings`, { tags: ["ssd"] });
    await fails(`PUT /hosts/${nobody}/settings`, { tags: ["ssd"] }, /no_such_host/);
    await lab.host(1).exec(["mkdir", "-p", "/srv/share"]);
    await passes(`POST /hosts/${one}/mappings`, { name: "share", kind: "directory", source: "/srv/share" });
    await passesOnce(`DELETE /hosts/${one}/mappings?name=share`, null, /this host has none/);
    await using bmc = await RedfishBmc.start([emptyMachine(two)], {
      hostname: lab.host(1).address.replace(/\d+$/, "1"),
    });
    const device = {
      address: bmc.address,
      fingerprint: bmc.fingerprint,
      user: BMC_USER,
      password: BMC_PASSWORD,
    };
    await fails(`PUT /hosts/${two}/fence-device`, { ...device, password: "wrong" }, /password/);
    await passes(`PUT /hosts/${two}/fence-device`, device);
    await passesOnce(`DELETE /hosts/${two}/fence-device`, null, /no fence device/);
    await fails(`POST /hosts/${one}/confirm-dead`, null, /host_alive/);
    await fails(`DELETE /hosts/${one}`, null, /active/);
    await fails("POST /cluster/reboot/continue", { id: crypto.randomUUID(), allowed: 2 }, /not the latest/);
    await fails("DELETE /cluster/reboot", null, /No rolling reboot/);
    assert.equal(await dry(`DELETE /hosts/${two}?force=true`), undefined);
    await dry("POST /cluster/gossip-key");
    assert.equal(await dry("PUT /cluster/ca/holders", { auto: true }), undefined);
    await fails("PUT /cluster/ca/backup", { certificate: "another" }, /newest CA/);
    assert.equal(await dry("POST /cluster/recertification"), undefined);
    assert.equal(await dry("PUT /loglevel", { level: "debug" }), undefined);
    assert.deepEqual(await cluster.daemon(2).json("GET", "/loglevel"), { level: "info" });
    await fails("POST /cluster/reboot", { hosts: [nobody] }, /host/);
    for (const method of ["PUT", "DELETE"]) await passes(`${method} /hosts/${two}/cordon`);
    await passes(`POST /hosts/${two}/drain`, {});
    await passes(`DELETE /hosts/${two}/drain`);
    assert.equal(await dry(`DELETE /hosts/${one}/drain`), undefined);
  });

  await step("high availability", async () => {
    const other = await cluster.daemon(1).json<string>("POST", "/vms", { vmdef, host: one });
    await cluster.agreed();
    await fails(`PUT /vms/${other}/ha`, null, /ha_unfit/);
    await passes(`PUT /vms/${other}/ha`, { nowatchdog: true });
    await fails(`POST /hosts/${one}/ha/evict`, null, /not isolated/);
    await passes("PUT /ha/freeze", { seconds: 600, reason: "test" });
    await passes("DELETE /ha/freeze");
    await passes(`DELETE /vms/${other}/ha`);
  });

  await step("vaults", async () => {
    const { answer: { token, address } } = await passes("POST /vaults/cellar/invitation", {});
    await fails("POST /vaults/berlin", { token, address }, /its own vault/);
    await fails("PUT /vaults/cellar", { quota: 1_024 }, /not_found/);
    await fails("POST /vaults/cellar/pull", {}, /not_found/);
    await fails("POST /vaults/cellar/accept", { vms: [nobody] }, /not_found/);
    await passesOnce("DELETE /vaults/cellar", null, /not_found/);
  });

  // features/replication/guards_test.ts has the dry runs that need a second cluster.
  await step("replication", async () => {
    const { answer: { token, address } } = await passes("POST /remotes/b/invitation", {});
    await fails("POST /remotes/c", { token, address, host: nobody }, /no_such_host/);
    await passes("PUT /remotes/b", { quota: 1_024 });
    await passesOnce("DELETE /remotes/b", null, /not_found/);
    await fails("POST /remotes/b/confirm-down", null, /not_found/);
    await fails("PUT /remotes/b/fence-device", { address: "" }, /not_found/);
    await fails(`PUT /vms/${nobody}/replication`, { remote: "b" }, /no_such_vm/);
    await fails(`POST /vms/${nobody}/switchover`, {}, /no_such_vm/);
    await fails(`POST /replicas/${nobody}/sync`, null, /not replicated/);
    await fails(`POST /replicas/${nobody}/verify`, null, /not replicated/);
    await fails(`DELETE /remote-vms/${nobody}`, null, /remote/);
    await fails(`POST /replicas/${nobody}/promote`, {}, /not_found/);
    await fails(`POST /replicas/${nobody}/test`, {}, /no replica here/);
    await fails(`POST /replicas/${nobody}/failback`, null, /not replicated/);
    await fails(`POST /replication/vms/${nobody}/release`, {}, /remote|certificate/);
    await fails(`DELETE /replicas/${nobody}`, null, /not_found/);
  });

  // features/imports/vsphere_test.ts has those that need a vSphere.
  await step("imports", async () => {
    const url = "https://127.0.0.1:9";
    await fails("POST /import-logins", { url, user: "me", password: "secret" }, /Cannot log in/);
    await fails(`DELETE /import-logins?url=${url}`, null, /no login/);
    await fails("POST /imports", { source: url, vms: [] }, /no login/);
    await fails(`POST /imports/${nobody}/undo`, null, /no import/);
  });

  await step("no operation is left out", async () => {
    const routes = [...dryRunRoutes(await cluster.daemon(1).json("GET", "/openapi.json"))];
    assert.ok(routes.length > 60);
    const untried = routes.filter(([, pattern]) => ![...asked].some((request) => pattern.test(request)));
    assert.deepEqual(untried.map(([route]) => route), []);
  });
});
