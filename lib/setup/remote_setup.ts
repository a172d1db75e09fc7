// SPDX-License-Identifier: GPL-2.0-or-later
import type { SecuringUseCases } from "../api/routes/cluster/securing.ts";
import { VirtxError } from "../model/error.ts";

/** The unit that runs virtxd join while virtxd is restarted: journalctl -u shows its output. */
const UNIT = "virtxd-join";

/** Secures this host on behalf of another one. The daemon loads the code only when it is needed. */
export const remoteSetup: SecuringUseCases = {
  async problems(address, self) {
    const { planHost } = await import("./examination.ts");
    const { readCredentials } = await import("./own_credentials.ts");
    const { Problems, problemText } = await import("./problems.ts");
    const { Systemd } = await import("./systemd.ts");
    const problems = new Problems();
    // The daemon is connected to libvirt already, which a process can load only once.
    await planHost({ address, force: true, replaceInsecure: true }, problems, () => Promise.resolve(self));
    if (await readCredentials() !== undefined) {
      problems.add({ what: "It was in a secure cluster", todo: "virtxd leave" });
    }
    if (await Systemd.find() === undefined) problems.add({ what: "This host has no systemd" });
    return problems.found.map((problem) => problemText(problem).trim());
  },

  async join({ token, at, address, hosts }) {
    const { runInForeground } = await import("../posix/foreground.ts");
    const { programPath } = await import("../posix/program_path.ts");
    const argv = ["systemd-run", "--quiet", "--collect", `--unit=${UNIT}`, await programPath(), "join"];
    const options = ["--force", "--replace-insecure", `--address=${address}`, `--hosts=${hosts}`];
    const code = await runInForeground({ argv: [...argv, ...options, token, at], env: Deno.env.toObject() });
    if (code === 0) return;
    throw new VirtxError("unavailable", `systemd cannot run virtxd join: journalctl -u ${UNIT} shows why`);
  },
};
