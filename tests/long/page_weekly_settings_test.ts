// SPDX-License-Identifier: GPL-2.0-or-later
/** The weekly jobs on a VM's settings, in a real browser. libvirt, QEMU and the CLI check them. */
import assert from "node:assert/strict";
import { CliHost } from "../lab/support/cli_host.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { pageLab, sees } from "../lab/support/page_lab.ts";
import { emptyIso } from "../support/imports/samples.ts";
import { publicKey } from "../support/ssh_keys.ts";
import { CREATE } from "./support/desk.ts";

const MAC = "52:54:00:00:00:11";

Deno.test("an administrator changes every kind of setting in the web UI", async (t) => {
  await using lab = await pageLab(1);
  const cli = await CliHost.set(lab.cluster);
  const page = await lab.signedIn(1, "ada", "admin");
  const ui = new PageJobs(t, lab.browser, page);
  const main = page.getByRole("main");
  await cli.host.exec(["sh", "-c", "base64 -d > /vms/ds/a.iso"], { stdin: emptyIso().toString("base64") });
  await cli.must(`${CREATE} web1 --cdrom /vms/ds/a.iso --net bridge=br0,mac=${MAC} --start`);
  const uuid = await lab.uuidOf("web1");
  const options = `/ui/vms/${uuid}/options`;
  const def = async (name = "web1") => (await lab.vm(name)).def;
  const command = async () => await main.locator(".command code").textContent() ?? "";
  /** Saves the form, and returns its command, which must find nothing left to do. */
  const save = async (look?: string): Promise<string> => {
    const line = await command();
    if (look) await ui.look(look);
    await ui.press("Save changes");
    await sees(page, "was changed");
    if (!line.includes("KEY-FILE") && !line.includes("--remove")) {
      assert.match(await cli.must(`${line} --dry-run 2>&1`), /Nothing changes|No changes/, line);
    }
    return line;
  };
  const restart = () => cli.must("virtx vm kill web1 --yes && virtx vm start web1");
  /** QEMU's devices in the order in which its firmware tries them. */
  const bootDevices = async (): Promise<string[]> => {
    const line = await cli.must(
      `tr '\\0' '\\n' < /proc/$(cat /run/libvirt/qemu/${uuid}.pid)/cmdline | grep bootindex`,
    );
    return line.trim().split("\n").map((device) => JSON.parse(device))
      .sort((a, b) => a.bootindex - b.bootindex).map(({ driver }) => driver);
  };

  await ui.job("start at boot and order", "/ui/", async () => {
    await ui.settled();
    await page.keyboard.press("Control+k");
    await page.getByRole("combobox").fill("start at boot web1");
    await page.getByRole("option", { name: /Options of web1/ }).click();
    await ui.fill({ "Start at boot": true, "Start order": "first" }, main);
    await sees(main.locator(".problem"), "Must be a whole number");
    await ui.fill({ "Start order": "2", "Start delay": "30 s" }, main);
    await sees(main.getByRole("listitem").filter({ hasText: "Start order: not set → 2" }), "Now");
    assert.equal(
      await save("options"),
      "virtx vm update web1 --autostart yes --start-order 2 --start-delay 30s",
    );
    assert.deepEqual(Object.fromEntries((await def()).custom.map(({ name, value }) => [name, value])), {
      "virtx.autostart": "yes",
      "virtx.start-order": "2",
      "virtx.start-delay": "30",
    });
  });

  await ui.job("rate limits", options, async () => {
    await ui.fill({
      "Bandwidth of disk0.qcow2": "20",
      "IOPS of disk0.qcow2": "500",
    }, main);
    await sees(main.getByRole("listitem").filter({ hasText: "Change the limits of" }), "Now");
    await save("limits");
    assert.match(
      await cli.must(`virsh blkdeviotune ${uuid} vda`),
      /total_bytes_sec: 20971520\n[^]*total_iops_sec : 500\n/,
    );

    // The lab's kernel may lack the queueing disciplines, so this guest does not run.
    await cli.must(`${CREATE} idle --net bridge=br0,name=lan`);
    await page.goto(`/ui/vms/${await lab.uuidOf("idle")}/options`);
    await ui.fill({ "Bandwidth of NIC lan": "10 MB" }, main);
    await save();
    assert.match(await cli.must(`virsh dumpxml ${await lab.uuidOf("idle")}`), /<inbound average='10240'/);
  });

  await ui.job("CPU type", options, async () => {
    await ui.fill({ "CPU type": "A named model…", "CPU model": "Nehalem", "CPU flags": "-sse4.2" }, main);
    await sees(main.getByRole("listitem").filter({ hasText: "Change the CPU model" }), "At the next start");
    await save();
    await sees(main, "These changes wait for its next start");
    await restart();
    assert.match(
      await cli.must(`virsh dumpxml ${uuid}`),
      />Nehalem<\/model>[^]*policy='disable' name='sse4.2'/,
    );
  });

  await ui.job("reorder boot devices", options, async () => {
    await ui.press("Move cdrom0 up");
    await sees(main.getByRole("listitem").filter({ hasText: "Change the boot order" }), "At the next start");
    assert.equal(await save(), "virtx vm update web1 --boot-order cdrom0,disk0");
    await restart();
    assert.deepEqual(await bootDevices(), ["ide-cd", "virtio-blk-pci"]);
    const { def, pending } = await lab.vm("web1");
    assert.deepEqual([def.osdisk.path, pending ?? []], ["/vms/ds/web1/disk0.qcow2", []]);
  });

  await ui.job("PXE boot", options, async () => {
    await main.getByLabel("PXE on br0").check();
    await main.getByLabel("CD-ROM a.iso").uncheck();
    await ui.press("Move net0 up");
    await save();
    // These apply live, although the guest still has the old order.
    await cli.must(`virtx vm update web1 --cdrom none --net mac=${MAC},link=down`);
    await restart();
    assert.deepEqual(await bootDevices(), ["virtio-net-pci", "virtio-blk-pci"]);
    assert.match(await cli.must("virtx vm export web1"), /boot_order:\W+net0\W+disk0/);
  });

  await ui.job("affinity", options, async () => {
    await ui.fill({ "Anti-affinity groups": "web\nfront" }, main);
    await page.getByText("Disk disk0.qcow2", { exact: true }).click();
    await page.getByText("Machine", { exact: true }).click();
    await main.getByLabel("Anti-affinity groups", { exact: true }).scrollIntoViewIfNeeded();
    await save("placement");
    const { stdout, stderr } = await cli.sh(`${CREATE} web2 --custom virtx.anti-affinity=web --dry-run`);
    assert.match(stdout + stderr, /anti-affinity/);
  });

  await ui.job("change cloud-init", `/ui/vms/${uuid}/cloud-init`, async () => {
    await ui.fill({
      "User": "me",
      "Public SSH keys": `${publicKey()} me@desk`,
      "Static addresses": "192.0.2.10",
      "Gateways": "192.0.2.1",
    }, main);
    await main.locator(".problem").first().waitFor();
    await ui.fill({ "Static addresses": "192.0.2.10/24" }, main);
    const words = await ui.does("New password…", {
      "Password": "s3cret #1",
      "Repeat the password": "s3cret #1",
    }, "password");
    assert.equal(words.join(" "), "secret set web1-password --cloud-init password");
    await sees(main, "Change the secret for cloud-init");
    await save("cloud-init");
    await restart();
    const seed = await cli.must(`strings $(virsh domblklist ${uuid} | awk '/sdz|hdz|vdz/ { print $2 }')`);
    for (const text of ['"name": "me"', "me@desk", "192.0.2.10/24", "s3cret #1"]) {
      assert.ok(seed.includes(text), text);
    }
    assert.doesNotMatch(await cli.must("virtx vm export web1"), /s3cret/);
  });

  await ui.job(
    "a VLAN that the bridge cannot have is refused before it is saved",
    `/ui/vms/${uuid}/edit`,
    async () => {
      const isOld = parseInt(await cli.must("virsh --version")) < 11;
      await ui.fill({ VLAN: "20" }, main);
      await sees(main, "put it into VLAN 20");
      await ui.look("edit");
      assert.equal(
        await main.getByRole("alert").filter({ hasText: "A managed network needs neither" }).count(),
        +isOld,
      );
    },
  );

  await ui.job("a new VM gets a preset, a password and an address", "/ui/settings/presets", async () => {
    await ui.press("Add preset");
    await ui.rows("disk", [{ Size: "200 MB" }]);
    await ui.rows("NIC", [{ Network: "Bridge br0" }]);
    await ui.submit({ Name: "small", vCPUs: "2", Memory: "128 MB" }, "preset");
    await page.goto("/ui/vms/new");
    await ui.fill({
      "Name": "app1",
      "Preset": "small",
      "Memory": "192",
      "Password or secret": "web1-password",
      "Static address": "192.0.2.11/24",
      "Gateway": "192.0.2.1",
      "Start it afterwards": false,
    }, main);
    await sees(page, "app1 will be created");
    await ui.look("new-vm");
    const line = await command();
    assert.match(line, /--preset small/);
    await ui.press("Create VM");
    await sees(page, "app1 was created");
    assert.partialDeepStrictEqual(await def("app1"), {
      cpudef: { cores: 2 },
      memory: { total: 192 },
      osdisk: { size: 200 },
      cloud_init: { address: "192.0.2.11/24", gateway: "192.0.2.1" },
      cloud_init_secret: "web1-password",
    });
    await cli.must(line.replace("app1", "app2"));
    const exported = (vm: string) => cli.must(`virtx vm export ${vm} | sed '/mac:/d; s/${vm}/VM/'`);
    assert.equal(await exported("app2"), await exported("app1"));
  });

  await ui.job("a backup job shows its VMs and its next runs", "/ui/backups/jobs", async () => {
    await cli.must(`${CREATE} shop --custom role=web`);
    await page.reload();
    await ui.press("Add backup job");
    await ui.fill({ "Name": "nightly", "With tag": "role=wbe" });
    await sees(page, "No VM matches");
    await ui.fill({ "With tag": "role=web", "Repeat": "Weekly", "Time zone": "Europe/Berlin" });
    await sees(page, "1 VM matches: shop");
    await sees(page, /Next runs: Sun/);
    await ui.submit({}, "backup-job");
    assert.partialDeepStrictEqual((await lab.api("GET /backup-jobs")).items, [{
      schedule: "sun 02:30",
      vms: 1,
    }]);
  });
});
