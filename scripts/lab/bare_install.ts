// SPDX-License-Identifier: GPL-2.0-or-later
import type { CommandOptions, CommandOutput } from "../command.ts";
import { EXECUTABLE } from "../executable.ts";
import { ROOT } from "../paths.ts";

/** What an installation needs of a host. */
interface Host {
  run(argv: readonly string[]): Promise<CommandOutput>;
  exec(argv: readonly string[], options?: CommandOptions): Promise<string>;
  install(file: string, path: string): Promise<void>;
}

/** systemctl.sh, where programs find it before the machine's own. */
export const SYSTEMCTL = "/usr/local/bin/systemctl";
const VIRTXD = "/usr/local/bin/virtxd";

/** Brings a host to where an administrator has copied virtxd to a new Debian. Existing files stay. */
export async function installBare(host: Host): Promise<void> {
  await host.install(`${ROOT}/scripts/lab/systemctl.sh`, SYSTEMCTL);
  await host.exec(["chmod", "755", SYSTEMCTL]);
  await host.exec(["ln", "-sf", "systemctl", "/usr/local/bin/systemd-run"]);
  if (!await installVirtxd(host)) return;
  // The processor is an emulated one, whatever /dev/kvm says.
  await host.exec(["mkdir", "-p", "/etc/virtxd"]);
  await host.exec(["tee", "/etc/virtxd/virtxd.toml"], { stdin: 'domain-type = "qemu"\n' });
}

/** Copies virtxd to a host. Returns false if it was there, whatever version it is. */
export async function installVirtxd(host: Host): Promise<boolean> {
  if ((await host.run(["test", "-e", VIRTXD])).code === 0) return false;
  await host.install(EXECUTABLE, VIRTXD);
  return true;
}
