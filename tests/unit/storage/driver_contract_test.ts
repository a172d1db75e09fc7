// SPDX-License-Identifier: GPL-2.0-or-later
import { driverContract } from "../../support/driver_contract.ts";

// tests/long has the same for RBD, which needs a Ceph cluster.
for (const kind of ["file", "lun", "iscsi", "lvm"] as const) driverContract(kind);
