// SPDX-License-Identifier: GPL-2.0-or-later
import { DEFAULT_CONFIG_PATH } from "../daemon/settings.ts";
import { VirtxError } from "../model/error.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { READABLE } from "./changed_files.ts";
import { singleHostSettings } from "./daemon_settings.ts";
import { examineBasics, requireRoot, VIRTXD } from "./examination.ts";
import { isListening } from "./listening.ts";
import { createLocalStorage, needsLocalStorage } from "./local_storage.ts";
import { GROUP, GROUP_FILE, linkClient, readCredentials, renewUnit, startAlone } from "./membership.ts";
import { Problems } from "./problems.ts";
import { programPath } from "../posix/program_path.ts";
import { awaitCluster } from "./readiness.ts";
import type { Report } from "./report.ts";
import { planUnit, serviceUnit } from "./service_unit.ts";
import { allOrNothing } from "./setup_tools.ts";
import { Systemd } from "./systemd.ts";

/**
 * `virtxd install`: makes virtxd a service of a host that is in no cluster. Can be repeated. The
 * configuration file stays as it is, so that `virtxd init` and `virtxd join` only have to replace the unit
 * later.
 * @throws VirtxError; this host is then as it was before
 */
export async function install(report: Report): Promise<void> {
  requireRoot();
  const program = await programPath();
  const createsStorage = await needsLocalStorage();
  await examine(program, createsStorage);
  await allOrNothing(report, async (tools) => {
    if (createsStorage) await createLocalStorage(tools);
    await renewUnit(tools, { program, unit: serviceUnit(program, { isAlone: true }) });
    if (await readIfAny(GROUP_FILE) === undefined) {
      await tools.files.write(GROUP_FILE, GROUP, READABLE);
      report.step("wrote", GROUP_FILE, "the group that may use virtxd");
    }
    const link = await linkClient(tools, program);
    if (link !== undefined) report.step("wrote", link, "the command line");
    await startAlone(tools);
  });
  await awaitCluster(1);
  report.line();
  report.line("virtxd is running, and starts at boot. Launch your first VM: virtx launch debian");
  report.line("To add this host to a cluster later, run virtxd init or virtxd join.");
}

/** Checks that this host is alone, and has what it needs. Changes nothing. @throws VirtxError */
async function examine(program: string, createsStorage: boolean): Promise<void> {
  if (await readCredentials() !== undefined) {
    throw new VirtxError(
      "conflict",
      "This host is in a cluster, and its service is already installed. To leave, run virtxd leave",
    );
  }
  const systemd = await Systemd.find();
  if (systemd === undefined) {
    throw new VirtxError(
      "unavailable",
      `There is no systemd here, so start ${program} --serf-rpc none yourself`,
    );
  }
  const problems = new Problems();
  const settings = singleHostSettings(await readIfAny(DEFAULT_CONFIG_PATH) ?? "");
  problems.add(...settings.problems);
  const unit = await planUnit(program, false);
  if (unit.text !== undefined || unit.isPackaged) problems.add(...unit.problems);
  else {
    problems.add({
      what: "A custom systemd unit for virtxd already exists",
      todo: "keep it, or move it away: systemctl cat virtxd shows where it is",
    });
  }
  if (await isListening(VIRTXD) && !await systemd.isActive("virtxd")) {
    problems.add({
      what: "virtxd is already running, but not as a service",
      todo: "stop it; its VMs keep running",
    });
  }
  await examineBasics(settings.libvirtUri, problems, { createsStorage });
  problems.throwIfAny();
}
