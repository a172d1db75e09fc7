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
  await other.must(`${CREATE} web --host virt2 --net bridge=br0 --start`);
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
    await page.getByLabel("Level").selectOption("error");
    await page.getByText(/INFO +starting/).waitFor({ state: "detached" });
    const { source, lines } = JSON.parse(await other.must("virtx host log virt1 -n 2 -o json"));
    assert.deepEqual([source, lines.length], ["memory", 2]);
    assert.match((await cli.sh("virtx host log virt2 -n 5001")).stderr, /from 1 to 5000/);
  });

  await cli.must("virtx vm migrate web --host virt1");
  await sandbox.disposeAsync();

  await ui.job("a host that is down still has its address", "/ui/hosts", async () => {
    await factsWhen(({ unknown }) => unknown[0]?.field === "all");
    assert.match(await cli.must("virtx host get virt2"), /Addresses +\d.*\nUnknown .*does not answer/);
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

  await ui.job("a device that its host uses is mapped only after a confirmation", "/ui/hosts", async () => {
    await cli.must(`mkdir /run/sys; cd /run/sys; ${SERVER_SYSFS}
      for link in bus/*/devices/* block/*; do if [ -L $link ]; then ln -sfn "$(realpath $link)" $link; fi; done
      mount --bind bus /sys/bus; mount --bind block /sys/block`);
    await page.goto(`/ui/hosts/${cluster.uuid(1)}/hardware`);
    await sees(page, "Samsung SSD 970");
    await ui.press(/^Map 0000:05:00.0/);
    await ui.fill({ Name: "disk" });
    await ui.isRefused(/Required/);
    await ui.submit({ "virt1 can do without nvme0n1": true }, "mapping-picker");
    await sees(page, "Mapped as disk");
  });
});
