// SPDX-License-Identifier: GPL-2.0-or-later
/** Seven faults, each seen on every host and in the mailbox of a real SMTP server. */
import assert from "node:assert/strict";
import type { ClusterProblemList } from "../../lib/model/api.gen.ts";
import { until } from "../../scripts/lab/until.ts";
import { Browser, signIn } from "../lab/support/browser.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { sees, unfoldProblems } from "../lab/support/page_lab.ts";
import { addressTowards, SMTP_LOGIN, SmtpServer } from "../support/smtp_server.ts";
import { HaLab } from "./support/ha_lab.ts";

const PATIENCE_MS = 300_000;
/** The promise: from the first host that lists a problem to the last. */
const SPREAD_MS = 30_000;

interface Row {
  /** Code and subject, as in a mail. */
  readonly title: string;
  /** A shell line for virt3, or a function. */
  readonly cause: string | (() => unknown);
  readonly repair: string | (() => unknown);
}

Deno.test("faults are listed on every host, and mailed", async (t) => {
  // The leases outlast the load of a browser.
  await using ha = await HaLab.up({
    hosts: 3,
    writers: [1],
    watchdog: false,
    timing: { ioTimeoutS: 5, fireTimeoutS: 60 },
  });
  const { cluster } = ha, desk = await CliHost.set(cluster, 3);
  await using smtp = await SmtpServer.start({ address: await addressTowards(ha.host(1).address) });
  await ha.host(3).install(smtp.dir.at("ca.pem"), "/tmp/ca.pem");
  await desk.must(`set -e
    virtx notify add ops ${smtp.url} --to ops@example.org --trust /tmp/ca.pem \
      --user ${SMTP_LOGIN.user} <<< '${SMTP_LOGIN.password}'
    virtx notify test ops
    mkdir /vms/ds/small
    for vm in lost bare saved rotten; do
      virtx vm create -q --name $vm --host virt3 --memory 64MiB --disk size=1MiB,path=/vms/ds/$vm.qcow2 >$vm
    done
    virtx vm backup rotten`);

  const listed = async (n: number) =>
    (await cluster.daemon(n).json<ClusterProblemList>("GET", "/problems")).items
      .map(({ code, subject: { kind, name } }) => `${code}: ${kind} ${name}`.trim());
  const mailed = (kind: string, title: string) =>
    smtp.mails.flatMap(({ text }) => text.split(/\r?\n/)).filter((line) =>
      RegExp(`^(${kind}) ${title}$`).test(line)
    ).length;
  const untilMailed = (kind: string, title: string) =>
    until(
      `a mail: ${kind} ${title}`,
      () => Promise.resolve(mailed(kind, title) || undefined),
      PATIENCE_MS,
      1_000,
    );
  const untilListed = (hosts: readonly number[], title: string, wanted: boolean) =>
    Promise.all(
      hosts.map((n) =>
        until(
          `virt${n} to ${wanted ? "list" : "drop"} ${title}`,
          async () => (await listed(n)).includes(title) === wanted ? performance.now() : undefined,
          PATIENCE_MS,
          3_000,
        )
      ),
    );
  const act = (action: Row["cause"]) => typeof action === "string" ? desk.must(action) : action();
  /** Awaits the rows together, and reports each as a step. */
  const each = async (rows: readonly Row[], what: string, check: (row: Row) => Promise<void>) => {
    for (const [at, result] of (await Promise.allSettled(rows.map(check))).entries()) {
      await t.step(
        `${rows[at]?.title} ${what}`,
        () => assert.ifError(result.status === "rejected" ? result.reason : null),
      );
    }
  };
  const titles: string[] = [];
  const scene = async (rows: readonly Row[], hosts = cluster.numbers, meanwhile?: () => Promise<unknown>) => {
    await each(rows, "starts", async ({ title, cause }) => {
      titles.push(title);
      await act(cause);
      const times = await untilListed(hosts, title, true);
      assert.ok(Math.max(...times) - Math.min(...times) < SPREAD_MS);
      for (const n of hosts) {
        assert.match(
          await (await cluster.daemon(n).fetch("/metrics")).text(),
          RegExp(`^virtxd_problems{code="${title.split(":")[0]}"`, "m"),
        );
      }
      await untilMailed("CRITICAL|WARNING", title);
    });
    await meanwhile?.();
    await each(rows, "ends", async ({ title, repair }) => {
      await act(repair);
      await untilListed(cluster.numbers, title, false);
      await untilMailed("RESOLVED", title);
    });
  };

  const together: readonly Row[] = [{
    title: "pool_full: pool /vms/ds/small",
    cause: "mount -t tmpfs -o size=8m lab /vms/ds/small && fallocate -l 8m /vms/ds/small/fill",
    repair: "rm /vms/ds/small/fill",
  }, {
    title: "backup_failed: vm saved",
    cause: "virtx vm update saved --backup-every 1h --backup-pool /vms/ds/unmounted",
    repair: "virtx vm update saved --backup-pool /vms",
  }, {
    title: "backup_damaged: cluster",
    cause: "truncate -s 512 /vms/ds/.virtxd/backups/$(cat rotten)/*/disk0.qcow2 && " +
      "! virtx backup verify rotten",
    repair: "virtx backup delete rotten --all --yes",
  }, {
    title: "vm_undefined: vm lost",
    cause: "virsh dumpxml $(cat lost) >lost.xml && virsh undefine $(cat lost) --keep-nvram",
    repair: "virsh define lost.xml",
  }, {
    title: "disk_missing: host virt3",
    cause: "mv /vms/ds/bare.qcow2 /vms/bare",
    repair: "mv /vms/bare /vms/ds/bare.qcow2",
  }, {
    title: "ha_frozen: cluster",
    cause: "virtx ha freeze",
    repair: "virtx ha thaw",
  }];
  await scene(
    together,
    cluster.numbers,
    () =>
      t.step("the CLI and the web UI of another host show them", async () => {
        const other = await CliHost.set(cluster, 2);
        const status = await other.sh("virtx cluster status"), list = await other.must("virtx problem list");
        assert.equal(status.code, 1);
        await using browser = await Browser.start();
        const page = await (await browser.person(`https://${ha.host(2).address}:8080`)).newPage();
        await page.goto("/");
        await signIn(page, (await other.must("virtx token create ann --role viewer")).trim());
        await page.locator(".problems").waitFor();
        await browser.inspect(page, "problems");
        await unfoldProblems(page);
        await sees(page, "Use “Thaw HA” (needs the admin role).");
        for (const [code = ""] of together.map(({ title }) => title.split(":"))) {
          assert.ok(status.stdout.includes(code) && list.includes(code), code);
          await sees(page, code);
        }
        browser.assertBlameless();
      }),
  );

  await ha.settled();
  const [{ senders: [sender] }] = JSON.parse(await desk.must("virtx notify list -o json"));
  const victim = Number(sender.at(-1));
  if (await ha.hostOf() !== victim) await desk.must(`virtx vm migrate db1 --host ${sender}`);
  await scene(
    [{
      title: `host_unreachable: host ${sender}`,
      cause: () => ha.host(victim).crash(),
      repair: () => ha.repair([victim]),
    }],
    cluster.numbers.filter((n) => n !== victim),
    () =>
      t.step(
        "the failover from the dead sender is mailed",
        async () => void await untilMailed("CRITICAL", "ha_restart: vm db1"),
      ),
  );

  await t.step("each start and end was mailed once", () => {
    assert.deepEqual(
      titles.map((title) => [title, mailed("CRITICAL|WARNING", title), mailed("RESOLVED", title)]),
      titles.map((title) => [title, 1, 1]),
    );
  });
});
