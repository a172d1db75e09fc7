// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { VirtxError } from "../../lib/model/error.ts";
import { Runstate } from "../../lib/model/enums.ts";
import { EXECUTABLE } from "../../scripts/executable.ts";
import { until } from "../../scripts/lab/until.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { Notified } from "../support/notified.ts";
import { disk, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { HostProcess } from "../../scripts/lab/host_process.ts";
import { installGuestImage, LabDaemon } from "./support/lab_daemon.ts";
import { TestLab } from "./support/test_lab.ts";

/** The time limit for short waits. */
const PATIENCE_MS = 60_000;
/** Lets a creation halt when its disk is made and its VM is not yet defined. */
const HALTING = { VIRTX_TEST_STOP_AT: "create.provisioned" };

Deno.test("the daemon on a host as it is before virtxd init", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 1, certified: false });
  const host = lab.host();

  await step("by default only root and the group virtx get in; anybody else is told what to do", async () => {
    await host.install(EXECUTABLE, "/usr/local/bin/virtxd");
    await host.exec(["ln", "-sf", "virtxd", "/usr/local/bin/virtx"]);
    await host.exec(["groupadd", "--system", "--force", "virtx"]);
    await using process = await HostProcess.spawn(
      host,
      ["/usr/local/bin/virtxd", "--domain-type", "qemu"],
      { log: "virtxd" },
    );
    await until(
      "virtxd to be ready",
      () => Promise.resolve(process.output.includes('"ready"') || undefined),
      PATIENCE_MS,
    );
    const gid = (await host.exec(["sh", "-c", "getent group virtx | cut -d: -f3"])).trim();
    const as = (groups: string) =>
      host.run([
        ...["setpriv", "--reuid=65534", "--regid=65534", groups, "env", "HOME=/nonexistent"],
        ...["/usr/local/bin/virtx", "vm", "list", "-o", "name"],
      ]);
    const member = await as(`--groups=${gid}`);
    assert.deepEqual([member.code, member.stderr], [0, ""]);
    const stranger = await as("--clear-groups");
    assert.equal(stranger.code, 77);
    assert.match(stranger.stderr, /No server answers at unix:\/run\/virtxd\/virtxd\.sock: Permission denied/);
    assert.match(stranger.stderr, /usermod --append --groups virtx/);
    // Nobody listens at an address.
    assert.doesNotMatch(await host.exec(["cat", "/proc/net/tcp", "/proc/net/tcp6"]), /:1F90 /);
    await host.exec(["groupdel", "virtx"]); // the other steps do without the group
  });

  await step(
    "systemd hears that virtxd is ready when it serves, and that it lives while libvirt hangs",
    async () => {
      const path = "/run/notify";
      using systemd = new Notified(await host.path(path));
      await using daemon = await LabDaemon.launch(host, {
        env: { NOTIFY_SOCKET: path, WATCHDOG_USEC: "2000000" },
      });
      await systemd.hears("READY=1");
      assert.equal((await daemon.api.request("GET", "/readyz")).status, 200);
      // systemd only believes the process that it has started, which has become virtxd.
      assert.doesNotMatch(await Deno.readLink(`/proc/${daemon.process.pid}/exe`), /sh$/);

      const libvirtd = (await host.exec(["cat", "/run/libvirtd.pid"])).trim();
      await host.exec(["kill", "-STOP", libvirtd]);
      await systemd.hears("WATCHDOG=1", 10);
      await host.exec(["kill", "-CONT", libvirtd]);

      daemon.process.kill("SIGTERM");
      await systemd.hears("STOPPING=1");
      assert.equal((await daemon.process.status).code, 0);
    },
  );

  await step("a client that goes away does not stop a creation half-way", async () => {
    await using daemon = await LabDaemon.start(host, { env: HALTING });
    const vmdef = { ...SMALL_VMDEF, osdisk: disk("/vms/ds/a.qcow2", { man: 1, prov: 1, size: 8 }) };
    const leaving = new AbortController();
    const { signal } = leaving;
    const gone = assert.rejects(daemon.api.request("POST", "/vms", { vmdef, host: "" }, { signal }));
    await daemon.says("halted at a fault point");
    const connections = async () => {
      const list = await host.exec(["ss", "-Htn", "state", "established", "sport", "=", ":8080"]);
      return list.split("\n").filter((line) => line !== "").length;
    };
    const before = await connections();
    leaving.abort();
    await gone;
    await until("the connection to end", async () => await connections() < before || undefined, PATIENCE_MS);
    daemon.process.kill("SIGCONT");
    await until("the VM to be there", async () => {
      const { items } = await daemon.json<{ items: unknown[] }>("GET", "/vms");
      return items.length === 1 || undefined;
    }, PATIENCE_MS);
    await until("the journal to be empty", async () => {
      // What vanishes while find looks makes it exit with 1.
      const left = await host.run(["find", "/vms", "-path", "*/.journal/*", "-o", "-name", "*.tmp"]);
      return left.stdout.trim() === "" || undefined;
    }, PATIENCE_MS);
  });

  await step(
    "SIGTERM lets a creation that is under way end and answers it, refuses new ones, and exits 0",
    async () => {
      await using daemon = await LabDaemon.start(host, { env: HALTING, args: ["--shutdown-timeout", "5m"] });
      const vmdef = {
        ...SMALL_VMDEF,
        name: "b",
        osdisk: disk("/vms/ds/b.qcow2", { man: 1, prov: 1, size: 8 }),
      };
      const creation = daemon.json<string>("POST", "/vms", { vmdef, host: "" });
      await daemon.says("halted at a fault point");
      daemon.process.kill("SIGTERM");
      await until("the daemon to stop listening", async () => {
        return await daemon.api.request("GET", "/healthz").then(() => undefined, () => true as const);
      }, PATIENCE_MS);
      daemon.process.kill("SIGCONT");
      const uuid = await creation;
      assert.equal((await daemon.process.status).code, 0);
      assert.ok((await host.exec(["virsh", "list", "--all", "--uuid"])).includes(uuid));
      assert.ok((await host.exec(["find", "/vms/xml", "-name", `${uuid}.xml`])).includes(uuid));
    },
  );

  await using daemon = await LabDaemon.start(host);

  await step(
    "the executable runs without Deno or Node, with a read-only home, and leaves nothing there",
    async () => {
      assert.notEqual((await host.run(["touch", "/root/file"])).code, 0); // so the lab's promise holds
      assert.match(await host.exec(["/usr/local/bin/virtxd", "--version"]), /^virtxd \d+\.\d+\.\d+/);
      assert.match(await host.exec(["/usr/local/bin/virtxd", "--help"]), /--libvirt-uri/);
      assert.equal((await host.exec(["find", "/root", "-mindepth", "1"])).trim(), "");
      const answer = await host.exec([
        "curl",
        "-sS",
        "--unix-socket",
        "/run/virtxd/virtxd.sock",
        "http://localhost/healthz",
      ]);
      assert.ok(answer.length > 0);

      await using second = await LabDaemon.launch(host);
      assert.equal((await second.process.status).code, 69);
      assert.match(second.process.output, /already|in use/);
      assert.equal((await daemon.api.request("GET", "/readyz")).status, 200);
    },
  );

  await step("a boot that libvirt refuses tells why, in the answer and in the operation record", async () => {
    await installGuestImage(host, "/vms/ds/guest.qcow2");
    const vmdef = { ...SMALL_VMDEF, name: "guest", osdisk: disk("/vms/ds/guest.qcow2") };
    const uuid = await daemon.json<string>("POST", "/vms", { vmdef, host: "" });
    await host.exec(["rm", "/vms/ds/guest.qcow2"]);
    await assert.rejects(daemon.json("POST", `/vms/${uuid}/runstate/boot`), (error) => {
      assert.ok(error instanceof VirtxError);
      assert.equal(error.kind, "refused");
      assert.match(error.libvirt?.message ?? "", /guest\.qcow2.*No such file/);
      return true;
    });
    assert.equal(await daemon.runstate(uuid), Runstate.poweroff);
    const { stats } = await daemon.json<{ stats: { oplog: { items: { status: string; msg: string }[] } } }>(
      "GET",
      `/vms/${uuid}`,
    );
    assert.equal(stats.oplog.items[0]?.status, "failed");
    assert.match(stats.oplog.items[0]?.msg ?? "", /No such file/);
  });
});
