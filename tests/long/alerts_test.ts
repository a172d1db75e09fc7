// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { parse, stringify } from "yaml";
import { run } from "../../scripts/command.ts";
import { TempDir } from "../support/temp_dir.ts";
import { sampleOf } from "../support/walk_length.ts";
import { ALERTS, unpackPrometheus } from "./support/prometheus.ts";

const DAY_S = 86_400;

/** Series for five hours, in promtool's notation with a value a minute, with which all is well. */
const HEALTHY: Readonly<Record<string, string>> = {
  "up{}": "1x10 0 1x290", // a restart of virtxd
  'virtxd_dependency_up{dependency="libvirt"}': "1x10 0 1x290",
  "virtxd_faults{}": "0x10 1x5 0x285",
  "virtxd_defects_total{}": "2x300",
  "virtxd_sample_age_seconds{}": "14x300",
  "virtxd_certificate_expiry_timestamp_seconds{}": `${9 * DAY_S}x300`,
  "virtxd_audit_write_failures_total{}": "0x300",
  'virtxd_cluster_hosts{state="failed"}': "0x300",
  'virtxd_cluster_hosts{state="left"}': "1x300",
  'virtxd_vm_state{state="crashed"}': "0x300",
  'virtxd_vm_state{state="poweroff"}': "1x300",
  'virtxd_operations_ended_total{state="failed"}': "0x10 1x290",
  'virtxd_operations_ended_total{state="completed"}': "0+9x300",
  'virtxd_operation_age_seconds{operation="VmMigrate"}': "0+60x20 stale",
  'virtxd_operation_age_seconds{operation="VmBackup"}': "0+60x300",
  "virtxd_host_memory_bytes{}": "100x300",
  "virtxd_host_memory_reserved_bytes{}": "150x300",
  "virtxd_host_memory_headroom_bytes{}": "0x300",
  'virtxd_pool_up{path="/vms"}': "1x300",
  'virtxd_pool_capacity_bytes{path="/vms"}': "100x300",
  'virtxd_pool_free_bytes{path="/vms"}': "11x300",
  'virtxd_ha_vms{state="blocked"}': "0x300",
  'virtxd_ha_vms{state="waiting"}': "0x10 1x2 0x288",
  'virtxd_ha_vms{state="starting"}': "0x300",
  'virtxd_ha_vms{state="unprotected"}': "0x300",
  'virtxd_ha_hosts{state="suspect"}': "0x300",
  'virtxd_ha_restarts_total{result="completed"}': "0x300",
  "virtxd_backup_due_timestamp_seconds{}": "0x300", // up to five hours late
  "virtxd_backup_offsite_behind{}": "1x300",
  "virtxd_ha_frozen{}": "1x120 0x180",
};

/** What differs when an alert, and no other, has to fire at the end. */
const TROUBLES: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  VirtxdAway: { "up{}": "1x295 0x5" },
  VirtxdDependencyAway: { 'virtxd_dependency_up{dependency="libvirt"}': "0x300" },
  VirtxdFaults: { "virtxd_faults{}": "1x300" },
  VirtxdDefect: { "virtxd_defects_total{}": "0x280 1x20" },
  VirtxdFiguresOld: { "virtxd_sample_age_seconds{}": "0+60x300" },
  VirtxdCertificateEnds: { "virtxd_certificate_expiry_timestamp_seconds{}": `${6 * DAY_S}x300` },
  VirtxdAuditFails: { "virtxd_audit_write_failures_total{}": "0x295 1x5" },
  VirtxdHostFailed: { 'virtxd_cluster_hosts{state="failed"}': "1x300" },
  VirtxdVmCrashed: { 'virtxd_vm_state{state="crashed"}': "1x300" },
  VirtxdOperationsFail: { 'virtxd_operations_ended_total{state="failed"}': "0+1x300" },
  VirtxdMigrationStuck: { 'virtxd_operation_age_seconds{operation="VmMigrate"}': "0+60x300" },
  VirtxdMemoryOvercommitted: { "virtxd_host_memory_headroom_bytes{}": "-1x300" },
  VirtxdPoolUnusable: { 'virtxd_pool_up{path="/vms"}': "0x300" },
  VirtxdPoolFilling: { 'virtxd_pool_free_bytes{path="/vms"}': "9x300" },
  VirtxdHaVmBlocked: { 'virtxd_ha_vms{state="blocked"}': "1x300" },
  VirtxdHaRestartSlow: { // each state alone is too short
    'virtxd_ha_vms{state="waiting"}': "0x292 1x3 0x5",
    'virtxd_ha_vms{state="starting"}': "0x296 1x5",
  },
  VirtxdBackupOverdue: { "virtxd_backup_due_timestamp_seconds{}": "-7200x300" },
  VirtxdBackupNotOffsite: { "virtxd_backup_offsite_behind{}": "1x1500" },
  VirtxdHaVmUnprotected: { 'virtxd_ha_vms{state="unprotected"}': "1x300" },
  VirtxdHaHostLost: { 'virtxd_ha_hosts{state="suspect"}': "1x300" },
  VirtxdHaRestarted: { 'virtxd_ha_restarts_total{result="completed"}': "0x280 1x20" },
  VirtxdHaFrozen: { "virtxd_ha_frozen{}": "1x300" },
};

/** A test of promtool: these alerts, and no others, have fired at any time. */
function scenario(values: Readonly<Record<string, string>>, fired: readonly string[]): unknown {
  return {
    interval: "1m",
    input_series: Object.entries({ ...HEALTHY, ...values }).map(([series, values]) => ({
      series: series.replace("{", '{job="virtxd",instance="virt1",'),
      values,
    })),
    promql_expr_test: [{
      expr: 'group by (alertname) (max_over_time(ALERTS{alertstate="firing"}[26h]))',
      // Only one alert waits for a day. The series of the other troubles end after five hours.
      eval_time: fired.length === 0 || fired.includes("VirtxdBackupNotOffsite") ? "25h" : "6h",
      exp_samples: fired.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 })),
    }],
  };
}

Deno.test("each alert fires for its trouble, and none in a cluster's ordinary life", async () => {
  await using directory = await TempDir.create();
  const rules: readonly { readonly alert: string }[] = parse(await Deno.readTextFile(ALERTS)).groups[0].rules;
  assert.deepEqual(rules.map(({ alert }) => alert), Object.keys(TROUBLES));
  const tests = [
    scenario({}, []),
    ...sampleOf(Object.entries(TROUBLES), 4).map(([name, values]) => scenario(values, [name])),
  ];
  await Deno.writeTextFile(directory.at("test.yml"), stringify({ rule_files: [ALERTS], tests }));
  const promtool = `${await unpackPrometheus(directory.path)}/promtool`;
  for (const command of [["check", "rules", ALERTS], ["test", "rules", directory.at("test.yml")]]) {
    const { code, stdout, stderr } = await run([promtool, ...command], { timeoutMs: 300_000 });
    assert.equal(code, 0, stdout + stderr);
  }
});
