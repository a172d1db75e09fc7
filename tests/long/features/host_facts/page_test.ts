// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import type { HostFacts } from "../../../../lib/model/api.gen.ts";
import { HostProcess } from "../../../../scripts/lab/host_process.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { signIn } from "../../../lab/support/browser.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { PageJobs } from "../../../lab/support/page_jobs.ts";
import { pageLab, sees } from "../../../lab/support/page_lab.ts";
import { SERVER_SYSFS } from "../../../support/server_sysfs.ts";
import { CREATE } from "../../support/desk.ts";
import { SandboxedDaemon, UNITS } from "../../support/sandboxed_daemon.ts";

const PATIENCE_MS = 45_000;
const JOURNALD = "mount -t cgroup2 -o ro none /sys/fs/cgroup; exec /lib/systemd/systemd-journald";
const QEMU = "/usr/bin/qemu-system-x86_64";

Deno.test("the page of another host, which runs in its unit's sandbox", async (t) => {
  await using lab = await pageLab(2);
  const { cluster, api } = lab;
  const cli = await CliHost.set(cluster);
  const other = await CliHost.set(cluster, 2);
  const uuid = cluster.uuid(2);
  const path = `/ui/hosts/${uuid}`;
  const factsWhen = (holds: (facts: HostFacts) => unknown): Promise<HostFacts> =>
    until(
      `${holds}`,
      () =>
        api("GET /hosts/{uuid}/facts", { uuid }).then(
          (facts) => holds(facts) ? facts : undefined,
          () => undefined,
        ),
      PATIENCE_MS,
      500,
    );

  await cluster.killDaemon(2);
  await other.must(`mkdir -p /etc/systemd ${UNITS}/virtxd.service.d
    printf '[Journal]\\nReadKMsg=no\\nAudit=\\n' >/etc/systemd/journald.conf
    printf '[Service]\\nStandardOutput=journal\\n' >${UNITS}/virtxd.service.d/own.conf`);
  await using _journal = await HostProcess.spawn(other.host, ["unshare", "--mount", "sh", "-ec", JOURNALD]);
  await other.shows("ls /run/systemd/journal", /stdout/);
  await using sandbox = new AsyncDisposableStack();
  sandbox.use(await SandboxedDaemon.start(other.host));
  await factsWhen(({ qemu }) => qemu);
  await other.must(`${CREATE} web --host virt2 --net bridge=br0 --smbios oem=PLANTED --start`);
  const web = await lab.uuidOf("web");
  const page = await lab.signedIn(1, "ada", "admin");
  page.setDefaultTimeout(PATIENCE_MS);
  const ui = new PageJobs(t, lab.browser, page);
  const tabsOf = (page: Page): Promise<string[]> => page.locator(".tabs a").allInnerTexts();

  await ui.job("its facts are those that its own tools report", path, async () => {
    const facts = await factsWhen(({ unknown }) => unknown.length === 0);
    assert.equal(facts.address, other.host.address);
    assert.equal(`${facts.kernel}\n${facts.libvirt}\n`, await other.must("uname -r; virsh --version"));
    assert.ok((await other.must(`${QEMU} --version`)).includes(`version ${facts.qemu} `));
    assert.deepEqual(facts.outdated, []);
    const links = (await other.must("ls /sys/class/net")).trim().split("\n");
    assert.deepEqual(
      facts.nics?.map(({ name }) => name).sort(),
      links.filter((name) => !/^(lo|vnet\d+)$/.test(name)),
    );
    assert.deepEqual(JSON.parse(await cli.must("virtx host get virt2 -o json")).facts.disks, facts.disks);
    for (const text of [facts.address, facts.kernel, facts.qemu]) await sees(page, `${text}`);
  });

  await ui.job("its log comes from the journal, without credentials", `${path}/log`, async () => {
    await sees(page, /INFO +starting/);
    await other.must(
      "echo 'mounted with password=PLANTED' | systemd-cat -t virtxd -p err sh -c 'cat; sleep 1'",
    );
    await until(
      "the entry",
      async () =>
        (await cli.must("virtx host log virt2 --level error")).includes("password=[redacted]") || undefined,
      PATIENCE_MS,
      2_000,
    );
    await ui.press("Refresh");
    await sees(page, "password=[redacted]");
    await ui.look("host-log");
    await page.getByLabel("Level").selectOption("error");
    await page.getByText(/INFO +starting/).waitFor({ state: "detached" });
    const { source, lines } = JSON.parse(await other.must("virtx host log virt1 -n 2 -o json"));
    assert.deepEqual([source, lines.length], ["memory", 2]);
    assert.match((await cli.sh("virtx host log virt2 -n 5001")).stderr, /from 1 to 5000/);
  });

  await ui.job("the log of a VM's QEMU is redacted", `/ui/vms/${web}/log`, async () => {
    await sees(page, "-smbios [redacted]");
    await ui.look("qemu-log");
    const log = await cli.must("virtx vm qemu-log web");
    assert.match(log, /starting up libvirt/);
    assert.doesNotMatch(log, /PLANTED/);
  });

  await ui.job("after an update of QEMU, a VM is listed until it has migrated", "/ui/hosts", async () => {
    await other.must(`cp -p ${QEMU} /var/lib/new-qemu && mount --bind /var/lib/new-qemu ${QEMU}`);
    await sandbox.disposeAsync(); // it does not see new mounts
    await using _restarted = await SandboxedDaemon.start(other.host);
    await factsWhen(({ outdated, qemu }) => qemu && outdated?.length);
    const text = await cli.must("virtx host get virt2");
    assert.match(text, /older QEMU\n.*\n +web +[\d.]+, earlier build/);
    await page.goto(path);
    await page.getByRole("button", { name: "Move web" }).scrollIntoViewIfNeeded();
    await ui.look("host-overview");
    await ui.press("Move web");
    await page.locator("dialog [type=submit]").click();
    await page.getByRole("heading", { name: "VMs on an older QEMU" }).waitFor({ state: "detached" });
    await factsWhen(({ outdated }) => outdated?.length === 0);
  });
  await sandbox.disposeAsync();

  await ui.job("a host that is down still has its address", "/ui/hosts", async () => {
    await factsWhen(({ unknown }) => unknown[0]?.field === "all");
    await page.goto(path);
    await sees(page, 'Unknown: host "virt2" does not answer');
    await sees(page, other.host.address);
    assert.match(await cli.must("virtx host get virt2"), /Addresses +\d.*\nUnknown .*does not answer/);
    await page.getByRole("link", { name: "Log", exact: true }).click();
    await sees(page.locator(".log"), /Cannot .*virt2/);
  });

  await ui.job("viewers get no logs, and private teams no facts", "/ui/hosts", async () => {
    const own = `/hosts/${cluster.uuid(1)}`;
    for (
      const [flags, tabs, statuses] of [
        ["vera --role viewer", ["Overview", "Hardware"], [200, 403, 403]],
        ["team --role operator --vms web --private", [], [403, 403, 403]],
      ] as const
    ) {
      const visitor = await lab.visit(1);
      await signIn(visitor, (await cli.must(`virtx token create ${flags}`)).trim());
      await visitor.goto(`/ui${own}/log`);
      await sees(visitor, "Memory reserved");
      assert.deepEqual(await tabsOf(visitor), tabs);
      assert.equal(await visitor.getByRole("heading", { name: "System" }).count() > 0, tabs.length > 0);
      const urls = [`${own}/facts`, `${own}/log`, `/vms/${web}/qemu/log`];
      assert.deepEqual(
        await visitor.evaluate(
          (urls) => Promise.all(urls.map(async (url) => (await fetch(url)).status)),
          urls,
        ),
        statuses,
      );
      await visitor.context().close();
    }
  });

  await ui.job("devices are picked on the host's page and in a VM's forms", "/ui/hosts", async () => {
    await cli.must(`${CREATE} win --host virt1; mkdir /run/sys; cd /run/sys; ${SERVER_SYSFS}
      for link in bus/*/devices/* block/*; do if [ -L $link ]; then ln -sfn "$(realpath $link)" $link; fi; done
      mount --bind bus /sys/bus; mount --bind block /sys/block`);
    await page.goto(`/ui/hosts/${cluster.uuid(1)}/hardware`);
    await sees(page, "Samsung SSD 970");
    await ui.look("host-hardware");
    await ui.press(/^Map 0000:05:00.0/);
    await ui.fill({ Name: "disk" });
    await ui.isRefused(/Required/);
    await ui.submit({ "virt1 can do without nvme0n1": true }, "mapping-picker");
    await sees(page, "Mapped as disk");
    await ui.look("host-devices");

    await page.goto(`/ui/vms/${await lab.uuidOf("win")}`);
    for (const name of ["More", "Passthrough"]) await ui.press(name);
    await ui.fill({ disk: true });
    await ui.press("Add a device");
    await ui.fill({ Name: "key", Device: "0000:03:00.0" });
    await sees(page, "shares its IOMMU group with 0000:03:00.1");
    await ui.fill({ Type: "usb", Device: "1-4.2" });
    await ui.press("Add mapping");
    await sees(page, "Yubico YubiKey (1-4.2)");
    await ui.submit({}, "passthrough");
    assert.deepEqual((await lab.vm("win")).def.mappings, ["disk", "key"]);

    await page.goto("/ui/vms/new");
    await ui.fill({ "Name": "cad", "Start it afterwards": false, "key": true }, page.locator("main"));
    await ui.does("Add a device", { Name: "gpu", Device: "0000:03:00.0" });
    await sees(page, "(0000:03:00.0)");
    await ui.look("new-vm-devices");
    await ui.press("Create VM");
    await sees(page, "cad was created");
    assert.deepEqual((await lab.vm("cad")).def.mappings?.toSorted(), ["gpu", "key"]);
  });
});
