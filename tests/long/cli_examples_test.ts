// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Command } from "../../lib/cli/core/command.ts";
import type { CommandOutput } from "../../scripts/command.ts";
import { installButtonGuest } from "../lab/support/button_guest.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { CATALOGUE } from "../support/cli_catalogue.ts";
import { sampleOf } from "../support/walk_length.ts";

/**
 * What has to be so before an example of a command is run: lines that may fail where it is so already; BOOT
 * starts a VM and waits for its guest.
 */
const PREPARATIONS: Readonly<Record<string, readonly string[]>> = {
  "vm create": [
    "virtx vm delete -y -s -l name=web3",
    "virtx vm delete -y -s web2",
    "virtx vm delete -y -s web5",
  ],
  "vm import": [
    `echo "<domain type='qemu'><name>old1</name><memory>65536</memory><os><type>hvm</type></os></domain>" > old1.xml`,
  ],
  "apply": [
    "echo '{name: applied, memory: 64MiB, cpus: {model: maximum}, disks: [{size: 1MiB}]}' > site.yaml",
  ],
  "quota": ["virtx token create blue --role operator --custom team=blue --max-vms 10"],
  "vm clone": ["virtx vm kill -y web2"],
  "vm move-disk": ["virtx vm move-disk web2 web2.qcow2 /vms/ds/web2/disk0.qcow2"],
  "vm sparsify": ["virtx vm kill -y web2"],
  "vm template": ["virtx vm kill -y web2"],
  "snapshot create": ["virtx vm start web2"],
  "backup restore": ["virtx vm backup web2"],
  // A backup would block others.
  "backup job run": ["virtx backup job set nightly --selector name=nothing --yes"],
  "vm import-ova": ["virtx vm delete -y -s web6"],
  "vm dump": ["virtx vm start web1"],
  "vm reset": ["virtx vm start web1"],
  "vm send-key": ["virtx vm start web1"],
  "image add": ["qemu-img create -f qcow2 /vms/ds/base.qcow2 1M"],
  "vm update": ["virtx vm kill -y web2"],
  "vm edit": ["virtx vm kill -y web2"],
  "vm delete": ["virtx vm kill -y web2"],
  "vm register": ["virtx vm migrate web1 --host virt1"],
  "vm start": ["virtx vm kill -y web1", "virtx vm kill -y web2"],
  "vm stop": ["BOOT web1", "BOOT web2"],
  "vm restart": ["BOOT web1"],
  "vm kill": ["virtx vm start web1"],
  "vm pause": ["virtx vm start web1", "virtx vm resume web1"],
  "vm resume": ["virtx vm start web1", "virtx vm pause web1"],
  "vm migrate": ["virtx vm start web1", "virtx vm resume web1", "virtx vm migrate web1 --host virt1"],
  "vm wait": ["virtx vm start web1", "virtx vm resume web1"],
  "storage trash": [
    "mkdir /vms/ds/old1; qemu-img create -f qcow2 /vms/ds/old1/disk0.qcow2 1M; touch -d yesterday /vms/ds/old1/*",
  ],
  "storage adopt": ["mkdir -p /var/lib/libvirt/images"],
  "audit": ["virtx vm create --name w4 --memory 64MiB --disk size=1MiB && virtx vm delete -y -s w4"],
  "trash list": ["virtx trash empty --all -y"],
  "trash restore": ["virtx vm kill -y web2", "virtx vm delete -y -s web2"],
  "trash empty": ["virtx vm delete -y -s web2"],
  "operation wait": ["virtx vm kill -y web1"],
};

/**
 * Additional arguments for the examples of commands that run until they are interrupted, or ask questions.
 */
const ENDINGS: Readonly<Record<string, string>> = {
  "vm watch": " --timeout 5s",
  "host top": " --once",
  "vm top": " --once",
};

/**
 * Commands that other tests run: at a terminal (console_test.ts), or of a host that is gone
 * (gone_hosts_test.ts), or of a secure cluster (setup_test.ts, unit/cli/login_test.ts,
 * unit/cli/devices_test.ts), or on LUNs (lun_wipe_test.ts, iscsi_test.ts), or on mounts (storage_test.ts).
 */
const ELSEWHERE: ReadonlySet<string> = new Set([
  "vm console",
  "operation cancel", // cli_documents_test.ts
  "cluster test", // features/cluster_test/
  ...["import login", "import logout", "import plan", "import run", "import undo"], // features/imports/
  "vm screen", // this and the next one: tests/lab/screen_test.ts
  "vm screenshot",
  "backup test", // this and the next one: backup_drill_test.ts
  "backup screenshot",
  "backup files", // backup_files_test.ts
  "snapshot files", // backup_files_test.ts
  "network check", // this and the next six: features/networks/
  "network adopt",
  "network forward create",
  "network forward get",
  "network forward update",
  "network forward delete",
  "firewall explain",
  "lease break", // leases_test.ts
  "host confirm-dead", // this and the next four: fence_devices_test.ts
  "host fence set",
  "host fence list",
  "host fence test",
  "host fence remove",
  "ha enable", // ha_test.ts
  "ha evict", // ha_policies_test.ts
  "host mapping set", // this and the next one: tests/lab/hardware_test.ts
  "host mapping delete",
  "image catalogue list", // defaults_test.ts
  "host remove",
  "cluster reboot", // drain_test.ts
  "host invite",
  "ca status", // this and the next one: ca_holders_test.ts
  "ca set",
  "cluster rekey",
  "cluster recertify",
  "cluster secure",
  "cluster backup",
  "token create",
  "token list",
  "token update",
  "token revoke",
  "team set", // these six: documents_test.ts, and features/teams/teams_test.ts
  "team create",
  "team update",
  "team list",
  "team delete",
  "vm hand-over",
  "user invite", // all of user and session: documents_test.ts, and features/accounts/page_login_test.ts
  "user list",
  "user update",
  "user reset",
  "user delete",
  "user policy",
  "user disable",
  "user enable",
  "user logout",
  "user password",
  "user authenticator",
  "user recovery-codes",
  "session list",
  "session end",
  "login",
  "logout",
  "oidc set",
  "oidc show",
  "oidc group set", // this and the next two: page_sso_test.ts
  "oidc group remove",
  "ui",
  "oidc remove",
  "notify add", // problems_test.ts
  "notify update",
  "notify test",
  "notify delete",
  "problem mute", // this and the next: unit/features/notifications/daemon_test.ts
  "problem unmute",
  "secret set", // secrets_test.ts
  "secret list",
  "secret delete",
  // unit/cli/documents_test.ts
  ...["add", "set", "upload", "backups", "fetch", "adopt", "check", "forget", "remove"].map((verb) =>
    `backup target ${verb}`
  ),
  // features/backups/vault_test.ts
  ...["add", "get", "update", "pull", "accept"].map((verb) => `vault ${verb}`),
  // features/replication/
  ...["invite", "add", "get", "update", "fence", "confirm-down", "delete"].map((verb) => `remote ${verb}`),
  ...["get", "sync", "verify", "test", "promote", "failback", "delete"].map((verb) => `replica ${verb}`),
  "remote login",
  ...["vm replicate", "vm switchover", "vm release"],
  "vm rescan",
  "launch", // its examples would download from the internet; see features/launch/
  ...["vm exec", "vm cp", "vm port-forward"], // features/tunnels/
  "vm ssh", // this and the next four: guest_agent_test.ts
  "vm guest password",
  "vm guest ssh-key",
  "vm guest set-time",
  "vm guest trim",
  "storage iscsi discover",
  "storage add",
  "storage update",
  "storage forget",
  "storage delete",
  "storage allow",
  "storage forbid",
  "storage assign",
  "storage wipe",
  "storage fence",
  "storage iscsi login",
  "storage iscsi rescan",
  "storage iscsi logout",
]);

/** Commands that change nothing that a later example needs. The short form runs a sample of them. */
const INDEPENDENT = new RegExp(
  "^(?!trash )(.* )?(list|get|status|history|top|log|qemu-log|inventory|ip|disks|export|diagnose|explain|" +
    "files|kept|uncovered|vms|overview|dependents|tail|cpu|verify|show|schema|plan|audit|whoami|quota|simulate|" +
    "completion|version|licences|man|help|support-bundle|search|report|dump)$",
);
const INDEPENDENT_SAMPLE = 15;

/**
 * Commands that only tell something, and fail while a host does not answer in time, or if their own time is
 * over before they have begun.
 */
const TELLING: ReadonlySet<string> = new Set(["vm watch", "event tail", "cluster status", "cluster verify"]);

/**
 * While the machine that all hosts share is busy, none is a good target for a VM, and some may not answer:
 * then later.
 */
async function patiently(path: string, run: () => Promise<CommandOutput>): Promise<CommandOutput> {
  for (let n = 0; n < 30; n++) {
    const output = await run();
    const isBusy = TELLING.has(path) || /its load would be/.test(output.stdout + output.stderr);
    if (output.code === 0 || !isBusy) return output;
    await new Promise((resolve) => setTimeout(resolve, 3_000));
  }
  return await run();
}

Deno.test("the examples work as they stand, from top to bottom", async (t) => {
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  const guests: Record<string, string> = {
    web1: await desk.createGuest("web1", installButtonGuest),
    db1: await desk.createGuest("db1", installButtonGuest),
  };

  const useLogin = await desk.logIn();

  const run = async (command: Command) => {
    const path = command.path.join(" ");
    for (const example of command.examples) {
      for (const line of PREPARATIONS[path] ?? []) {
        const [first, name = ""] = line.split(" ");
        if (first === "BOOT") await desk.boot(guests[name] ?? "");
        else await desk.sh(line);
      }
      const line = example.command.replace("EDITOR=nano", "EDITOR=true") + (ENDINGS[path] ?? "");
      const setUp = `set -o pipefail\n${line.includes("--addresses") ? useLogin : ""}`;
      const { code, stdout, stderr } = await patiently(path, () => desk.sh(`${setUp}\n${line}`));
      assert.equal(code, 0, `${line}: exit code ${code}\n${stderr}${stdout}`);
      assert.ok(!(stdout + stderr).includes("\x1b"), `${line} paints on a pipe`);
    }
  };

  const paths = CATALOGUE.all.map(({ path }) => path.join(" ")).filter((path) => !ELSEWHERE.has(path));
  const drawn = sampleOf(paths.filter((path) => INDEPENDENT.test(path)), INDEPENDENT_SAMPLE);
  for (const command of CATALOGUE.all) {
    const path = command.path.join(" ");
    if (ELSEWHERE.has(path) || INDEPENDENT.test(path) && !drawn.includes(path)) continue;
    if (path === "man" && (await desk.sh("command -v man")).code !== 0) continue;
    await t.step(path, async () => {
      await run(command);
      // These hosts have no network agent, so a network that stays is a cluster problem.
      if (path === "network delete") await desk.sh("virtx network delete office");
      // From here on web2 is a guest that listens, as the examples have it.
      if (path === "vm create" || path === "vm delete" || path === "trash empty") {
        await desk.sh("virtx vm delete -y -s web2");
        await desk.sh("virtx vm delete -y -s web5");
        guests.web2 = await desk.createGuest("web2", installButtonGuest);
      }
    });
  }
});
