// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { must } from "../../../../scripts/command.ts";
import { runInProcess } from "../../../support/cli_in_process.ts";
import { esxiVmx, proxmoxConf, toEsxiDisk } from "../../../support/imports/originals.ts";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";

Deno.test("all ways to import a VM have the same obstacles", async (t) => {
  await using daemon = await SecuredDaemon.start();
  const { root } = daemon;
  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: root.path, NO_COLOR: "1" };
  const virtx = async (line: string, succeeds = true) => {
    const { code, stdout, stderr } = await runInProcess(line, { env });
    assert.equal(code === 0, succeeds, `${line}: ${stdout}${stderr}`);
    return (stdout + stderr).replace(/\s+/g, " ");
  };
  const sh = (script: string) => must(["sh", "-ec", script], { cwd: root.path });
  await sh(`seq 90000 >data; truncate -s 1M data; mkdir -p disk ds; ${toEsxiDisk("data", "disk/a.vmdk")}`);
  /** The folder /vms/ds/NAME with a VM that has no NIC. */
  const lay = async (name: string, more = "", file = "a.vmx") => {
    await sh(`cp -r disk ds/${name}`);
    const vmx = esxiVmx(name, ["a.vmdk"]).replace(/^ethernet.*\n/gm, "");
    await Deno.writeTextFile(root.at(`ds/${name}/${file}`), vmx + more);
  };
  const plan = async (name: string, entry: object) => {
    const vms = [{ id: "a.vmx", name, live: false, ...entry }];
    await Deno.writeTextFile(root.at("plan.json"), JSON.stringify({ source: `/vms/ds/${name}`, vms }));
    return `import run ${root.at("plan.json")} --yes`;
  };

  for (
    const [kind, more, why] of [
      ["template", 'templateVM = "TRUE"', /is a template/],
      ["suspended", 'checkpoint.vmState = "a.vmss"', /is suspended/],
      ["shared-disks", 'scsi0.sharedBus = "physical"', /shares disks with other VMs \(scsi0:0\)/],
      [
        "lost-boot-disk",
        'bios.hddOrder = "scsi0:1"\nscsi0:1.present = "TRUE"\nscsi0:1.deviceType = "scsi-passthru"',
        /boot disk scsi0:1 cannot be imported/,
      ],
    ] as const
  ) {
    await t.step(`${kind} stops a mounted folder, an upload and a plan, until it is allowed`, async () => {
      await lay(kind, more);
      const mounted = `vm import-ova /vms/ds/${kind} --start`;
      const upload = `vm import-ova ${root.at(`ds/${kind}`)} --start`;
      for (const line of [mounted, upload, await plan(kind, {})]) {
        for (const mode of ["--dry-run", ""]) assert.match(await virtx(`${line} ${mode}`.trim(), false), why);
      }
      const written = await virtx(`import plan /vms/ds/${kind} --file -`);
      assert.match(written, new RegExp(`${why.source}.*allow: \\[${kind}\\].*skip: true`));
      await virtx(`${upload} --allow ${kind} --dry-run`);
      await virtx(await plan(kind, { allow: [kind] }));
      assert.match(await virtx(`vm list --name ${kind}`), /running/);
    });
  }

  await t.step("a plan names a VM's losses beside every kind of obstacle", async () => {
    const sound = 'sound.present = "TRUE"\n';
    await lay("lossy", sound);
    await lay("asleep", `${sound}checkpoint.vmState = "a.vmss"`);
    await lay("diskless", sound);
    await sh("rm ds/diskless/*.vmdk");
    for (
      const [name, entry, obstacle] of [
        ["lossy", { host: "nowhere" }, /no host "nowhere"/],
        ["lossy", { pool: "nowhere" }, /no pool nowhere/],
        ["asleep", {}, /is suspended/],
        ["diskless", {}, /a\.vmdk/],
      ] as const
    ) {
      const said = await virtx(`${await plan(name, entry)} --dry-run`, false);
      assert.match(said, obstacle);
      assert.match(said, /not imported: sound/);
    }
  });

  await t.step("CPU limits and a read-only disk arrive, and a plan can replace the limits", async () => {
    await sh(
      `mkdir ds/limited; cd ds/limited; cp ../../data vm-100-disk-0.raw; cp ../../data vm-100-disk-1.raw
      printf 'name: limited\\nmemory: 64\\ncpulimit: 0.5\\ncpuunits: 200\\naffinity: 4000\\n' >100.conf
      printf 'virtio0: lvm:vm-100-disk-0\\nvirtio1: lvm:vm-100-disk-1,ro=1\\n' >>100.conf`,
    );
    assert.match(
      await virtx("vm import-ova /vms/ds/limited/100.conf --name capped"),
      /CPUs 4000.*stays read-only/,
    );
    assert.match(
      await virtx("vm export capped"),
      /disk1.qcow2.* readonly: true.* cpu_shares: 200 cpu_quota: 50/,
    );
    await sh("qemu-img compare data ds/capped/disk1.qcow2");
    await virtx(await plan("limited", { id: "100.conf", cpu_quota: 0, cpu_shares: 300 }));
    const planned = await virtx("vm export limited");
    assert.match(planned, /cpu_shares: 300/);
    assert.doesNotMatch(planned, /cpu_quota/);
  });

  await t.step("a template may be imported if it stays off, or starts under another name", async () => {
    await lay("sealed", "", "a.vmtx");
    assert.match(await virtx("vm import-ova /vms/ds/sealed --start --dry-run", false), /is a template/);
    await virtx("vm import-ova /vms/ds/sealed --dry-run");
    await virtx("vm import-ova /vms/ds/sealed --name web --start --dry-run");
  });

  await t.step("a plan imports a template as one", async () => {
    assert.match(
      await virtx("import plan /vms/ds/sealed --file -"),
      /start: false template: true .*skip: true/,
    );
    const entry = { id: "a.vmtx", template: true, start: true };
    await virtx(await plan("sealed", entry));
    assert.doesNotMatch(await virtx("vm list -o name"), /sealed/);
    await virtx("vm create fresh --template sealed");
    await sh("qemu-img compare data ds/fresh/disk0.qcow2");
    assert.doesNotMatch(await virtx(await plan("sealed", entry)), /no longer here|still a VM/);
    await lay("twin");
    const taken = await plan("twin", { name: "sealed", template: true });
    assert.match(await virtx(`${taken} --dry-run`, false), /image "sealed" already/);
  });

  await t.step("the lock folders of Workstation show that it runs", async () => {
    await lay("busy");
    await sh("mkdir ds/busy/a.vmdk.lck; touch ds/busy/a.vmdk.lck/M1.lck");
    for (const source of ["/vms/ds/busy --live", "/vms/ds/busy --dry-run", root.at("ds/busy")]) {
      assert.match(await virtx(`vm import-ova ${source}`, false), /seems to be running \(a.vmdk.lck\)/);
    }
    assert.match(await virtx(await plan("busy", {}), false), /ignore_locks: true/);
  });

  await t.step("a dry run finds the disks that are cut off", async () => {
    await lay("cut");
    await sh(`cd ds/cut; rm *.vmdk; qemu-img convert -O vmdk ../../data a.vmdk; truncate -s -200K a.vmdk
      qemu-img convert -O qcow2 ../../data vm-1-disk-0.qcow2; truncate -s -200K vm-1-disk-0.qcow2`);
    const mbr = new Uint8Array(1 << 20).fill(0x83, 450, 451).fill(1, 460, 461);
    mbr.set([0x55, 0xaa], 510);
    await Deno.writeFile(root.at("ds/cut/vm-2-disk-0.raw"), mbr);
    await Deno.writeTextFile(root.at("ds/cut/1.conf"), proxmoxConf("one", ["nfs:1/vm-1-disk-0.qcow2"]));
    await Deno.writeTextFile(root.at("ds/cut/2.conf"), proxmoxConf("two", ["lvm:vm-2-disk-0"]));
    for (const file of ["a.vmx", "1.conf", "2.conf"]) {
      for (const mode of [" --dry-run", ""]) {
        assert.match(await virtx(`vm import-ova /vms/ds/cut/${file}${mode}`, false), /truncated/);
      }
    }
    await virtx("vm import-ova /vms/ds/cut/2.conf --allow short-disks --dry-run");
  });

  await t.step(
    "the settings of a plan reach the VM, and a dry run names the new boot controller",
    async () => {
      await lay("db");
      const settings = { autostart: true, start_order: 2, start_delay: 30, deletion_protection: true };
      const run = await plan("db", { ...settings, tags: ["prod", "team=red"] });
      assert.match(await virtx(`${run} --dry-run`), /from VMware Paravirtual SCSI to SATA.*initramfs/);
      assert.doesNotMatch(await virtx(run), /still lacks/);
      const { def } = JSON.parse(await virtx("vm get db -o json"));
      const fields = Object.entries(def.custom).map(([name, value]) => `${name}=${value}`);
      assert.deepEqual(fields.filter((field: string) => !field.startsWith("virtx.import")).sort(), [
        "prod=",
        "team=red",
        "virtx.autostart=yes",
        "virtx.start-delay=30",
        "virtx.start-order=2",
      ]);
      assert.equal(def.deletion_protection, true);
      assert.match(
        await virtx(await plan("db", { tags: ["virtx.lease=no"] }), false),
        /not begin with virtx/,
      );
    },
  );

  await t.step("a VMX is read in the encoding that it declares", async () => {
    await sh(`mkdir ds/gbk; cd ds/gbk; qemu-img create -q -f vmdk '64 位.vmdk' 1M
      printf '%s = "%s"\\n' displayName '64 位' memSize 64 scsi0:0.present TRUE scsi0:0.fileName '64 位.vmdk' \\
        .encoding GBK | iconv -f utf-8 -t gbk >a.vmx`);
    assert.match(await virtx("vm import-ova /vms/ds/gbk --dry-run"), /name: "?64-位/);
  });

  await t.step("limits are checked before a file is parsed", async () => {
    const nics = Array.from({ length: 60_000 }, (_, at) => `net${at}: virtio,tag=broken`);
    await Deno.writeTextFile(root.at("ds/9.conf"), nics.join("\n"));
    assert.match(await virtx("vm import-ova /vms/ds/9.conf", false), /too many devices/);
    await Deno.writeTextFile(root.at("huge.yaml"), `#cloud-config\n[${"a: 1\n".repeat(300_000)}`);
    for (const line of ["create big --template sealed", "start fresh"]) {
      const refusal = await virtx(`vm ${line} --user-data ${root.at("huge.yaml")}`, false);
      assert.match(refusal, /must have at most \d+ bytes/);
      assert.doesNotMatch(refusal, /cloud-init cannot use/);
    }
  });
});
