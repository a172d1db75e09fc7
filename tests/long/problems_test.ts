// SPDX-License-Identifier: GPL-2.0-or-later
/** Six faults, each seen on every host and in the mailbox of a real SMTP server. */
import assert from "node:assert/strict";
import type { ClusterProblemList } from "../../lib/model/api.gen.ts";
import { until } from "../../scripts/lab/until.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { addressTowards, SMTP_LOGIN, SmtpServer } from "../support/smtp_server.ts";
import { HaLab } from "./support/ha_lab.ts";

const PATIENCE_MS = 300_000;
/** The promise: from the first host that lists a problem to the last. */
const SPREAD_MS = 30_000;

interface Row {
  /** Code and subject, as in a mail. */
  readonly title: string;
  /** A shell line for virt3. */
  readonly cause: string;
  readonly repair: string;
}

Deno.test("faults are listed on every host, and mailed", async (t) => {
  // The leases outlast a busy machine.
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
  const untilListed = (title: string, wanted: boolean) =>
    Promise.all(
      cluster.numbers.map((n) =>
        until(
          `virt${n} to ${wanted ? "list" : "drop"} ${title}`,
          async () => (await listed(n)).includes(title) === wanted ? performance.now() : undefined,
          PATIENCE_MS,
          3_000,
        )
      ),
    );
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
  const scene = async (rows: readonly Row[], meanwhile: () => Promise<unknown>) => {
    await each(rows, "starts", async ({ title, cause }) => {
      titles.push(title);
      await desk.must(cause);
      const times = await untilListed(title, true);
      assert.ok(Math.max(...times) - Math.min(...times) < SPREAD_MS);
      for (const n of cluster.numbers) {
        assert.match(
          await (await cluster.daemon(n).fetch("/metrics")).text(),
          RegExp(`^virtxd_problems{code="${title.split(":")[0]}"`, "m"),
        );
      }
      await untilMailed("CRITICAL|WARNING", title);
    });
    await meanwhile();
    await each(rows, "ends", async ({ title, repair }) => {
      await desk.must(repair);
      await untilListed(title, false);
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
    () =>
      t.step("the CLI of another host shows them", async () => {
        const other = await CliHost.set(cluster, 2);
        const status = await other.sh("virtx cluster status"), list = await other.must("virtx problem list");
        assert.equal(status.code, 1);
        for (const [code = ""] of together.map(({ title }) => title.split(":"))) {
          assert.ok(status.stdout.includes(code) && list.includes(code), code);
        }
      }),
  );

  await t.step("each start and end was mailed once", () => {
    assert.deepEqual(
      titles.map((title) => [title, mailed("CRITICAL|WARNING", title), mailed("RESOLVED", title)]),
      titles.map((title) => [title, 1, 1]),
    );
  });
});
