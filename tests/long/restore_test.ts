// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { must } from "../../scripts/command.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { KnownVm } from "../lab/support/known_vm.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { TempDir } from "../support/temp_dir.ts";
import { seededRandom } from "../support/virtual_time.ts";
import { ALERTS, promtool } from "./support/prometheus.ts";

const CREATE = "virtx vm create --cpu-model maximum --memory 128MiB -q";
const OTHER = "/vms/ds/other", LOCAL = "/vms/ds/local";

Deno.test("restores on bad days", async (t) => {
  await using lab = await TestLab.up({ hosts: 2 });
  for (const [n, pool] of [[1, OTHER], [2, LOCAL]] as const) {
    await lab.host(n).exec([
      "sh",
      "-ec",
      `mkdir -p /var/lib/pool ${pool}; mount --bind /var/lib/pool ${pool}`,
    ]);
  }
  await using cluster = await LabCluster.start(lab);
  const vm = await KnownVm.start(cluster, seededRandom(1)),
    one = vm.desk,
    two = await CliHost.set(cluster, 2);
  const uuidOf = async (name: string): Promise<string> =>
    (await one.must(`virtx vm get ${name} -o 'template={uuid}'`)).trim();
  const remove = async (name: string, flags = "--now"): Promise<void> => {
    await one.must(`virtx vm kill ${name} --yes; virtx vm delete ${name} --storage ${flags} --yes`);
    await cluster.agreed();
  };

  await t.step("a lost overlay, and one disk alone", async () => {
    await vm.write();
    await vm.must("snapshot create one");
    await vm.write();
    await vm.must("vm backup");
    await vm.must("vm kill --yes");
    await one.must(`rm ${(await vm.tops())[0]}`);
    await vm.must("backup restore --disk a.qcow2 --yes");
    await vm.must("vm start");
    await vm.check("restored");
    await vm.must("snapshot delete one --yes");
    await vm.snapshots();
  });

  await t.step("a UEFI VM comes back without its ISO, in another pool and on another network", async () => {
    await one.must(
      `truncate -s 1M /vms/ds/cd.iso && ${CREATE} --name efi --host virt2 --firmware uefi --tpm ` +
        "--disk size=2MiB --disk path=/vms/ds/cd.iso --net bridge=br0 --start",
    );
    const uuid = await uuidOf("efi"), variables = `/vms/ds/nvram/${uuid}.fd`;
    await one.shows(`sleep 1; tr -d '\\0' < ${variables} | grep -ac BootOrder`, /^[1-9]/);
    await one.shows(`sleep 1; cat /vms/.virtxd/tpm/${uuid}/*`, /ciphertext/);
    await one.must("virtx vm backup efi");
    await remove("efi", "");
    await two.must(`virtx trash empty --all --yes && rm /vms/ds/cd.iso && test ! -e ${variables}`);
    assert.equal(await two.must(`find /vms/.virtxd/tpm /var/lib/libvirt/swtpm -name ${uuid}`), "");
    await one.must("ip link add br7 up type bridge");
    const said = await one.must(
      `virtx backup restore efi --host virt1 --pool ${OTHER} --net bridge=br7 2>&1`,
    );
    assert.match(said, /cd.iso is left out/);
    assert.doesNotMatch(said, /not restored|TPM/);
    await one.must(`tr -d '\\0' < ${variables} | grep -ac BootOrder && virtx vm start efi`);
    assert.match(await one.must(`virsh dumpxml ${uuid}`), new RegExp(`${variables}[^]*${OTHER}/efi/[^]*br7`));
    await remove("efi");
  });

  await t.step("a failing job and a failing upload are problems, and fire the alerts", async () => {
    await using dir = await TempDir.create();
    const job = "--all --schedule '0 0 29 2 *'";
    await one.must(`set -e; virtx backup target add far /vms/far <<< password; rm -r /vms/far
      mkdir -p ${OTHER}/.virtxd; touch ${OTHER}/.virtxd/backups
      virtx backup job set late ${job} --pool ${OTHER}; virtx backup job set sent ${job} --target far
      virtx backup job run late; virtx backup job run sent`);
    for (const text of [/backup of job "late"/, /upload of job "sent"/]) {
      await two.shows("sleep 3; virtx cluster status", text);
    }
    const metrics = await (await cluster.daemon(1).fetch("/metrics")).text();
    await one.must("virtx backup job delete late; virtx backup job delete sent");
    const listed = await one.must(`virtx backup list 2>&1; rm ${OTHER}/.virtxd/backups`);
    assert.match(listed, /other does not answer[^]*known/);
    // Prometheus sees these values for a day. Its test clock starts at 0.
    const input_series = [...metrics.matchAll(/^(virtxd_backup_.*) (\S+)$/gm)].map((
      [, series = "", value],
    ) => ({
      series,
      values: `${Math.round(Number(value) - (series.includes("timestamp") ? Date.now() / 1_000 : 0))}+0x1500`,
    }));
    const [late, sent] = [["Overdue", "late"], ["NotOffsite", "sent"]].map(([alert, job]) => ({
      labels: `{alertname="VirtxdBackup${alert}",backup_job="${job}"}`,
      value: 1,
    }));
    const expr = 'sum by (alertname, backup_job) (ALERTS{alertname=~"VirtxdBackup.*",alertstate="firing"})';
    const promql_expr_test = Object.entries({ "5h": [], "7h": [late], "25h": [late, sent] })
      .map(([eval_time, exp_samples]) => ({ expr, eval_time, exp_samples }));
    const tests = [{ interval: "1m", input_series, promql_expr_test }];
    await Deno.writeTextFile(
      dir.at("test.yml"),
      JSON.stringify({ rule_files: [ALERTS], evaluation_interval: "5m", tests }),
    );
    await must([await promtool(), "test", "rules", dir.at("test.yml")]);
  });

  await t.step("a host dies with its local pool", async () => {
    for (const name of ["listed", "dropped"]) {
      await two.must(`${CREATE} --name ${name} --host virt2 --disk ${LOCAL}/${name}.qcow2,size=2MiB &&
        qemu-io -c 'write -P 7 0 1M' ${LOCAL}/${name}.qcow2 && virtx vm start ${name} && virtx vm backup ${name}`);
    }
    const uuids = [await uuidOf("listed"), await uuidOf("dropped")];
    await lab.host(2).crash();
    await one.shows("sleep 2; virtx vm list", /listed .*unknown/);
    for (const uuid of uuids) {
      assert.match(await one.must(`! virtx backup restore ${uuid} --yes 2>&1`), /virtx vm register/);
      await one.must(`set -e; virtx vm register ${uuid} --host virt1 --yes
        virtx backup restore ${uuid} --pool /vms --yes; virtx vm start ${uuid}
        qemu-io -rU -c 'read -P 7 0 1M' $(virsh domblklist ${uuid} | grep -o '/vms/.*')`);
      if (uuid === uuids[0]) await one.must("virtx host remove virt2 --force --yes");
    }
  });
});
