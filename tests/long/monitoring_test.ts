// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { parse, parseDocument } from "yaml";
import { must } from "../../scripts/command.ts";
import { until } from "../../scripts/lab/until.ts";
import { ROOT } from "../../scripts/paths.ts";
import { installServingGuest } from "../lab/support/lab_daemon.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { TempDir } from "../support/temp_dir.ts";
import { ALERTS, DASHBOARD, unpackPrometheus } from "./support/prometheus.ts";

/** Figures are measured every 15 s, and a guest takes a while to start. */
const PATIENCE_MS = 240_000;
/** The guest reads its disk for ever, and dirties its memory too fast for a slow migration to end. */
const USER_DATA = `#cloud-config
# guest: dirty 64 4
# guest: run while dd if=/dev/vda of=/dev/null bs=64k count=16 iflag=direct 2> /dev/null; do sleep 1; done
`;

interface Panel {
  readonly title: string;
  readonly gridPos: { readonly x: number; readonly y: number; readonly w: number; readonly h: number };
  readonly targets?: readonly { readonly expr: string; readonly legendFormat?: string }[];
}

Deno.test("Prometheus, set up as the guide says, finds secured hosts and has what alerts and dashboard need", async (t) => {
  const step = dependentSteps(t);
  await using directory = await TempDir.create();
  const programs = await unpackPrometheus(directory.path);
  await using lab = await TestLab.up({ hosts: 2, secure: true, sanlock: true });
  const [here, there] = [lab.host(1), lab.host(2)];
  const sh = (script: string) => here.exec(["sh", "-ec", script], { timeoutMs: PATIENCE_MS });
  const query = async (
    expr: string,
  ): Promise<readonly { readonly metric: Readonly<Record<string, string>> }[]> => {
    const answer = await here.run([
      "curl",
      "--silent",
      "--data-urlencode",
      `query=${expr}`,
      "127.0.0.1:9090/api/v1/query",
    ]);
    if (answer.code !== 0) return []; // it is starting
    const { data, error } = JSON.parse(answer.stdout);
    assert.equal(error, undefined, expr);
    return data.result;
  };
  const found = (expr: string) =>
    until(
      expr,
      async () => await query(expr).then((all) => all.length > 0 ? all : undefined),
      PATIENCE_MS,
      1_000,
    )
      .catch(async (error) =>
        assert.fail(
          `${error}\n${await sh(
            "tail /var/log/prometheus.log; curl --silent 127.0.0.1:9090/api/v1/targets || true",
          )}`,
        )
      );

  await step("one address leads to both hosts", async () => {
    const guide = await Deno.readTextFile(`${ROOT}/lib/docs/cluster/monitoring.md`);
    const settings = parseDocument(
      /```yaml\n(rule_files:.*?)```/s.exec(guide)?.[1]?.replace("virt1", here.address) ?? "",
    );
    settings.setIn(["global", "scrape_interval"], "3s");
    await here.install(`${programs}/prometheus`, "/tmp/prometheus");
    await here.install(ALERTS, "/etc/prometheus/virtxd-alerts.yml");
    await here.exec(["tee", "/etc/prometheus/prometheus.yml"], { stdin: settings.toString() });
    await sh(`cd /etc/prometheus; chmod +x /tmp/prometheus
      curl --silent --unix-socket /run/virtxd/virtxd.sock http://localhost/cluster/authority >virtx.pem
      virtx token create prometheus --role viewer >virtx.token`);
    await here.startDaemon("prometheus", [
      ...["/tmp/prometheus", "--config.file=/etc/prometheus/prometheus.yml"],
      ...["--storage.tsdb.path=/tmp/tsdb", "--web.listen-address=127.0.0.1:9090"],
    ]);
    await installServingGuest(there, "/vms/ds/web1.qcow2");
    await here.exec(["tee", "/tmp/user-data"], { stdin: USER_DATA });
    await sh(
      `virtx vm create --name web1 --host virt2 --memory 256MiB --disk /vms/ds/web1.qcow2 --net bridge=br0
      virtx vm start web1 --user-data /tmp/user-data
      virtx ha enable web1 --accept-no-watchdog`,
    );
    for (const { name } of [here, there]) await found(`up{job="virtxd", instance="${name}"} == 1`);
  });

  await step("the reads of a guest show in Prometheus, and in vm top at another host", async () => {
    await found('virtxd_vm_memory_guest_used_bytes{name="web1"} > 0');
    await found('rate(virtxd_vm_disk_read_bytes_total{name="web1", device="vda"}[20s]) > 100000');
    assert.match(
      await sh("LANG=C.UTF-8 virtx vm top"),
      /^web1 +virt2 +\d+ % +[▁-█]+ +\d+ MiB +[1-9][\d.]* [KM]iB\/s/m,
    );
    assert.match(
      await sh("LANG=C.UTF-8 virtx vm top web1"),
      /^READ +[\d.]+ [KM]iB\/s +[\d.]+ [KM]iB\/s +[▁-█]*█/m,
    );
    const { uuid } = there.record;
    const hour = JSON.parse(
      await sh(`curl --silent --unix-socket /run/virtxd/virtxd.sock http://localhost/hosts/${uuid}/samples`),
    );
    assert.ok(
      Math.abs(hour.ts.at(-1) - Date.now()) < 60_000 && Math.max(...hour.read) > 0,
      JSON.stringify(hour),
    );
  });

  await step(
    "during a migration, each query of the dashboard has data, and each figure of an alert exists",
    async () => {
      await sh("echo password | virtx backup target add far /vms/far");
      await sh("virtx backup job set leap --all --pool /vms --schedule '0 0 29 2 *' --target far");
      await sh("virtx vm migrate web1 --host virt1 --bandwidth 1MiB --converge downtime --no-wait");
      const panels: readonly Panel[] = JSON.parse(await Deno.readTextFile(DASHBOARD)).panels;
      const cells = panels.flatMap(({ gridPos: { x, y, w, h } }) =>
        Array.from({ length: w * h }, (_, n) => 24 * (y + Math.floor(n / w)) + x + n % w)
      );
      assert.deepEqual(cells.toSorted((a, b) => a - b), [...cells.keys()], "the panels fill the grid once");
      for (const { expr, legendFormat = "" } of panels.flatMap(({ targets = [] }) => targets)) {
        const [first] = await found(
          expr.replaceAll(/\$host|\$vm/g, ".+").replaceAll("$__rate_interval", "2m"),
        );
        for (const [, label = ""] of legendFormat.matchAll(/\{\{(\w+)\}\}/g)) {
          assert.ok(
            first?.metric[label],
            `${label} of ${expr}`,
          );
        }
      }
      for (const { expr } of parse(await Deno.readTextFile(ALERTS)).groups[0].rules) {
        for (const [selector] of expr.matchAll(/virtxd_\w+(\{.*?\})?/g)) await found(selector);
      }
      const text = await there.exec([
        "curl",
        "--silent",
        "--unix-socket",
        "/run/virtxd/virtxd.sock",
        "http://localhost/metrics",
      ]);
      await must([`${programs}/promtool`, "check", "metrics"], { stdin: text });
      assert.deepEqual(await query('ALERTS{alertstate="firing"}'), []);
      await sh("virtx vm migrate web1 --abort; virtx vm kill web1 --yes");
    },
  );
});
