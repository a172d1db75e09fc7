// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { HostProcess } from "../../../../scripts/lab/host_process.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { FuseStorage } from "../../../lab/support/fuse_storage.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { SandboxedDaemon } from "../../support/sandboxed_daemon.ts";

const JOURNALD = "mount -t cgroup2 -o ro none /sys/fs/cgroup; exec /lib/systemd/systemd-journald";

Deno.test("a support bundle of a cluster in trouble", async (t) => {
  await using lab = await TestLab.up({ hosts: 2 });
  await using first = await FuseStorage.mount(lab.host(1));
  await using second = await FuseStorage.mount(lab.host(2));
  await using _sandboxed = await SandboxedDaemon.start(lab.host(2));
  await using cluster = await LabCluster.start(lab, { on: [1] });
  const cli = await CliHost.set(cluster);
  const other = await CliHost.set(cluster, 2);
  /** Unpacks a new bundle, and returns what it lacks. */
  const collect = async (at: CliHost, flags = ""): Promise<readonly string[]> => {
    const [{ missing }] = JSON.parse(
      await at.must(
        `rm -rf b.tgz virtx-support; virtx support-bundle b.tgz ${flags} -o json && tar -xzf b.tgz`,
      ),
    );
    return missing.map(({ name }: { name: string }) => name);
  };
  const read = (name: string): Promise<string> => cli.must(`cat virtx-support/${name}`);

  await t.step(
    "in its unit's sandbox, virtxd reads the journal, and doctor finds what it finds outside",
    async () => {
      await other.must(`mkdir -p /etc/systemd
      printf '[Journal]\\nReadKMsg=no\\nAudit=\\n' >/etc/systemd/journald.conf`);
      await using _journal = await HostProcess.spawn(other.host, [
        "unshare",
        "--mount",
        "sh",
        "-ec",
        JOURNALD,
      ]);
      // An entry like that of a core dump, which journalctl counts among the unit's.
      await other.shows(
        `printf 'MESSAGE=mounted with password=PLANTED\\nMESSAGE_ID=fc2e22bc6ee647b6b90729ab34a250b1\\nCOREDUMP_UNIT=virtxd.service\\n' |
        logger --journald; sleep 1; journalctl -u virtxd`,
        /PLANTED/,
      );
      assert.deepEqual(await collect(cli, "--host virt2"), []);
      assert.match(await read("hosts/virt2/journal-virtxd.log"), /mounted with password=\[redacted\]/);
      const found = (json: string): string[] =>
        JSON.parse(json).problems.map(({ what }: { what: string }) => what);
      assert.deepEqual(
        found(await read("hosts/virt2/doctor.json")),
        found((await other.sh("virtxd doctor -o json")).stdout),
      );
    },
  );

  await t.step("while /vms hangs everywhere, it has the problem, and all files of each host", async () => {
    using _first = first.hang();
    using _second = second.hang();
    await cli.shows("sleep 5; virtx problem list", /storage/);
    assert.deepEqual((await collect(cli)).filter((name) => name.startsWith("hosts/")), []);
    assert.match(await read("cluster/problems.json"), /storage/);
    for (const host of ["virt1", "virt2"]) {
      assert.match(await read(`hosts/${host}/doctor.json`), /shared storage timed out/);
      assert.match(await read(`hosts/${host}/virtxd.log`), /storage/);
    }
  });

  await t.step("a host without virtxd is named as missing, and collects its own files", async () => {
    await cluster.killDaemon(1);
    assert.ok((await collect(other)).includes("hosts/virt1"));
    assert.ok((await collect(cli)).includes("cluster/hosts.json"));
    assert.match(await read("hosts/localhost/doctor.json"), /virtxd does not answer/);
  });
});
