// SPDX-License-Identifier: GPL-2.0-or-later
/** The rule for prefixes, over the whole command table, against a daemon on libvirt's test driver. */
import assert from "node:assert/strict";
import { prefixGuard } from "../../../lib/cli/changes/prefix_policy.ts";
import type { Command, Runner } from "../../../lib/cli/core/command.ts";
import { Input } from "../../../lib/cli/core/input.ts";
import { terminalOf } from "../../../lib/cli/output/terminal.ts";
import { Server } from "../../../lib/client/server.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { commandNamed, replaced, runInProcess } from "../../support/cli_in_process.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";
import { publicKey } from "../../support/ssh_keys.ts";
import { CATALOGUE } from "../../support/cli_catalogue.ts";

/** The only commands that may request a change for a prefix without asking. */
const HARMLESS: readonly string[] = [
  ...["vm create", "vm clone", "vm template", "vm backup", "vm sparsify", "vm export-ova", "vm dump"],
  ...["vm start", "vm resume", "vm migrate", "vm rescan", "vm guest set-time", "vm guest trim"],
  ...["ha enable", "snapshot create", "trash restore", "backup verify", "plan", "storage check"],
  ...["storage iscsi discover", "storage iscsi login", "storage iscsi rescan", "vm import-ova"],
  "backup test",
  "backup untrack",
  "cluster test",
  "launch",
];

/** Commands that request no change here even with full names. All others must, or the test proves nothing. */
const PASSIVE: readonly string[] = [
  ...[
    "vm list",
    "vm get",
    "vm disks",
    "vm secure-boot list",
    "vm export",
    "vm top",
    "vm wait",
    "vm log",
    "vm watch",
    "vm guest get",
  ],
  ...["host get", "host top", "host mapping list", "operation list", "operation get", "operation wait"],
  ...[
    "storage list",
    "storage get",
    "snapshot list",
    "backup list",
    "backup download",
    "backup screenshot",
    "backup files",
    "snapshot files",
    "event tail",
    "audit",
  ],
  ...["storage files", "storage history", "vm history", "host history"],
  "storage trash", // needs an orphan
  "storage adopt", // needs the real /vms
  "placement explain",
  "support-bundle",
  "host log",
  "vm qemu-log",
  "vm diagnose",
  "vm ip",
  "search",
  "firewall explain",
  "firewall log",
  "network forward update", // needs a forward
  "backup unprotect", // needs a protected backup
  "backup update", // needs the name of a backup
  // These need a guest, a fence device, a LUN or a lease.
  ...["vm console", "vm screen", "vm screenshot", "vm ssh", "host fence test"],
  ...["vm exec", "vm port-forward"],
  "backup target fetch", // needs a repository
  ...["storage fence", "storage wipe", "lease break"],
];

/** Flags without which a command stops early, or never. FILE is a file with one line. */
const FLAGS: Readonly<Record<string, string>> = {
  "vm create": "--name new --memory 64MiB --disk size=1MiB",
  "launch": "--ssh-key none --net network=default",
  "vm hand-over": "--team blue",
  "vm tag": "--set env=prod",
  "vm update": "--memory 96MiB",
  "vm guest password": "--file FILE",
  "vm wait": "--for poweroff",
  "vm watch": "--timeout 100ms",
  "event tail": "--timeout 100ms",
  "host fence set": "--user me --file FILE",
  "host set": "--tags a",
  "backup delete": "--all",
  "backup files": "--backup none", // a real one would boot the appliance of libguestfs
  "snapshot update": "--name y",
  "cluster reboot": "--shutdown",
};

/** Values of arguments by their names. */
const WORDS: Readonly<Record<string, string>> = {
  disk: "web10.qcow2",
  to: "/vms/ds/moved.raw",
  keys: "a",
  port: "tcp:443",
  image: "debian",
  file: "FILE",
  directory: "FILE",
  lun: "600a098038303053",
  portal: "127.0.0.1",
};

Deno.test("no command harms an object that was only named by a prefix", async (t) => {
  await using daemon = await SecuredDaemon.start({ args: ["--image-mirror", "http://127.0.0.1:1"] });
  const file = daemon.root.at("line.ova"); // imports go by the extension
  await Deno.writeTextFile(file, `${publicKey()}\n`);
  const env = {
    VIRTX_API_SERVER: `unix:${daemon.socket}`,
    HOME: daemon.root.path,
    VISUAL: "sed -i s/64MiB/96MiB/",
  };
  const virtx = (line: string, answer?: string) =>
    runInProcess(line.replaceAll("FILE", file), { env, answer });
  const must = async (line: string) => {
    const { code, stdout, stderr } = await virtx(line);
    assert.equal(code, 0, `${line}: ${stderr}`);
    return stdout.trim();
  };
  const create = (name: string) =>
    must(`vm create --name ${name} --memory 64MiB --disk /vms/ds/${name}.qcow2,size=1MiB`);
  for (const name of ["web10", "old10"]) await create(name);
  for (
    const line of [
      "vm template web10 golden",
      "team create blue",
      // A restore is only requested if its dry run passes, so the snapshot is of another disk.
      "vm backup web10",
      "vm update web10 --disk /vms/ds/other.qcow2,size=1MiB",
      "snapshot create web10 x --exclude web10.qcow2",
      "vm delete old10 -s -y",
    ]
  ) {
    await must(line);
  }
  const names: Readonly<Record<string, string>> = {
    vm: "web10",
    trash: "old10",
    storage: "/vms",
    host: await must("host list -o name"),
    operation: await must("operation list --limit 1 -o name"),
  };

  /** Whether a line requests a change. The request is held back, so that all lines find the same cluster. */
  const changes = async (line: string, answer?: string) => {
    let isRequested = false;
    const { request } = Server.prototype;
    using _ = replaced(Server.prototype, "request", function (this: Server, method, path, ...rest) {
      const isQuestion = method === "GET" || /dry_run=true|^\/teams\/blue\/plan$/.test(path);
      if (isQuestion) return request.call(this, method, path, ...rest);
      isRequested = true;
      return Promise.reject(new VirtxError("refused", "held back"));
    });
    const { code, stderr } = await virtx(line, answer);
    assert.notEqual(code, 70, `${line}: ${stderr}`);
    return isRequested;
  };

  /** Abbreviates each argument and flag that names an object, one at a time. */
  const violations = async ({ path, arguments: args = [], flags = [] }: Command) => {
    const command = path.join(" ");
    const slots = [...args, ...flags].filter(({ kind = "", name }) => kind in names && !(name in WORDS));
    const overrides = flags.filter(({ name }) => name === "yes" || name === "force").map(({ name }) =>
      `--${name}`
    );
    // Where guestfish is installed, reading the snapshot x would boot its appliance.
    const otherWord = { "snapshot files": "absent", "storage add": "127.0.0.1:/x" }[command] ?? "x";
    const found: string[] = [];
    for (const slot of slots) {
      const needsSelector = command === "vm replicate" && slot.name === "exclude";
      const line = (value: string, override = "") =>
        [
          command,
          needsSelector ? "--selector name=web --to b" : "",
          ...args.filter(({ optional, kind }) => !optional || kind in names && !needsSelector)
            .map((arg) =>
              arg === slot ? value : WORDS[arg.name] ?? names[arg.kind] ?? arg.choices?.[0] ?? otherWord
            ),
          "value" in slot ? `--${slot.name} ${value}` : "",
          command === "backup restore" && slot.name === "host" ? "--name new --yes" : FLAGS[command] ?? "",
          command === "vm create" && slot.name === "pool" ? "--template golden" : "",
          override,
        ].filter(Boolean).join(" ");
      const full = names[slot.kind ?? ""] ?? "";
      const prefix = full.slice(0, slot.kind === "operation" ? 17 : -1);
      const control = line(full, overrides.join(" "));
      if (await changes(control) === PASSIVE.includes(command)) found.push(`unexpected control: ${control}`);
      for (const override of HARMLESS.includes(command) ? overrides : ["", ...overrides]) {
        if (await changes(line(prefix, override))) found.push(line(prefix, override));
      }
      if (!HARMLESS.includes(command)) {
        if (await changes(line(prefix), "n")) found.push(`declined: ${line(prefix)}`);
      } else if (slot.kind !== "storage" && !await changes(line(prefix))) {
        found.push(`refused: ${line(prefix)}`);
      }
    }
    return found;
  };

  await t.step("every command keeps the rule", async () => {
    assert.deepEqual((await Array.fromAsync(CATALOGUE.all, violations)).flat(), []);
  });

  await t.step("a command that matches prefixes itself, or forgets to ask, is caught", async () => {
    for (const isOwnMatch of [true, false]) {
      const run: Runner["run"] = async (context, input) => {
        const cluster = await context.cluster();
        const [ref, vms] = [input.required("vm"), await cluster.vms()];
        const vm = isOwnMatch
          ? vms.find(({ name }) => name.startsWith(ref))
          : await cluster.resolve(ref, vms, "VM");
        await cluster.server.request("DELETE", `/vms/${vm?.uuid}`);
        return 0;
      };
      using _ = replaced(commandNamed("vm delete"), "load", () => Promise.resolve({ run }));
      assert.deepEqual(await violations(commandNamed("vm delete")), [
        "vm delete web1",
        ...isOwnMatch ? ["vm delete web1 --force", "vm delete web1 --yes"] : [],
        "declined: vm delete web1",
      ]);
    }
  });

  await t.step("on a terminal the user sees the match, and is asked once", async () => {
    for (const line of ["vm stop web1", "vm delete web1", "backup restore web1"]) {
      assert.match((await virtx(line, "n")).stderr, /^"web1" matches VM "web10"\.[^?]*\? \[y\/N\] [^?]*$/);
      assert.ok(await changes(line, "y"), line);
    }
  });

  await t.step("reading and dry runs take prefixes, and changes take short IDs", async () => {
    assert.equal(await must("vm update we --memory 96MiB --dry-run -o name"), "web10");
    const uuid = await must("vm get we -o template={uuid}");
    assert.ok(await changes(`vm delete ${uuid.slice(0, 8)} --yes`));
    assert.ok(!await changes(`vm delete ${uuid.slice(0, 7)} --yes`));
  });

  await t.step("snapshots, backups, images, presets and tokens only go by exact names", async () => {
    await create("base");
    for (
      const line of [
        "vm template base aa",
        "snapshot create base aa",
        "token create aa",
        "preset set aa --cpus 1",
      ]
    ) await must(line);
    for (
      const line of [
        "snapshot revert base a -y",
        "snapshot delete base a -y",
        "backup delete web10 2 -y",
        "backup restore web10 2 -y",
        "image delete a -y",
        "preset delete a",
        "token revoke a",
      ]
    ) {
      assert.equal((await virtx(line)).code, 4, line);
    }
  });

  await t.step("the exact name of another VM is no prefix, also if it was deleted", async () => {
    for (const name of ["web1", "old1"]) await create(name);
    assert.ok(!await changes("trash restore old1"));
    await must("vm delete web1 --storage --yes");
    for (const line of ["vm start web1", `vm get ${names.host}/web1`, "backup restore web1 --name new"]) {
      assert.match((await virtx(line, "y")).stderr, /web1": it was deleted/, line);
    }
    const [, remedy = ""] = /from the trash, run virtx (.*)/.exec((await virtx("vm get web1")).stderr) ?? [];
    await must(remedy);
    await must("vm get web1");
  });
});

Deno.test("a new command takes no prefix in a script", () => {
  const err = terminalOf({ writeSync: ({ length }) => length, isTerminal: () => false }, false);
  const context = { err, signal: new AbortController().signal };
  assert.equal(
    prefixGuard({ path: ["vm", "shred"] }, new Input("", new Map(), new Map()), context),
    undefined,
  );
});
