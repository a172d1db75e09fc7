// SPDX-License-Identifier: GPL-2.0-or-later
// Tests that try more cases, or the same more often, where VIRTX_TEST_LONG says that there is time.

const FILES = [
  () => import("../lab/hang_test.ts"),
  () => import("../lab/lun_wipe_test.ts"),
  () => import("../lab/migration_faults_test.ts"),
  () => import("../lab/migration_test.ts"),
  () => import("../lab/mount_test.ts"),
  () => import("../lab/setup_test.ts"),
  () => import("../unit/cluster/gossip/prototype_convergence_test.ts"),
  () => import("../unit/cluster/recertification_test.ts"),
  () => import("../unit/features/ha/model/decide/small_model_test.ts"),
  () => import("../unit/features/ha/model/simulate/fencing_test.ts"),
  () => import("../unit/features/ha/model/simulate/schedules_test.ts"),
  () => import("../unit/placement/optimum_test.ts"),
];

for (const load of FILES) await load();
