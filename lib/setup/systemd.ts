// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { runInForeground } from "../posix/foreground.ts";
import { hasSystemd } from "../posix/has_systemd.ts";

/** Starts services by systemctl(1), and returns them to what they were if the whole does not succeed. */
export class Systemd {
  /** What returns each service to what it was, in the order in which they start. */
  readonly #undo: (() => Promise<void>)[] = [];

  private constructor() {}

  /** Undefined if this host was not booted by systemd. */
  static async find(): Promise<Systemd | undefined> {
    return await hasSystemd() ? new Systemd() : undefined;
  }

  /**
   * Makes the groups in a file of sysusers.d(5) that do not exist. They are not undone, as they may have got
   * members.
   * @returns false if that is not possible
   */
  async makeGroups(path: string): Promise<boolean> {
    try {
      return await succeeds("systemd-sysusers", path);
    } catch (error) {
      if (error instanceof VirtxError && error.kind === "unavailable") return false; // it is not installed
      throw error;
    }
  }

  async isActive(service: string): Promise<boolean> {
    return await systemctl("is-active", "--quiet", service);
  }

  /** Whether a service starts at each boot. */
  async isEnabled(service: string): Promise<boolean> {
    return await systemctl("is-enabled", "--quiet", service);
  }

  /** Whether a socket is open now, or will be after the next boot. */
  async isOpen(socket: string): Promise<boolean> {
    return await this.isActive(socket) || await this.isEnabled(socket);
  }

  /**
   * Starts a service now and at each boot. A running one is restarted. Does not wait until it is ready.
   * @throws VirtxError unavailable
   */
  async start(service: string): Promise<void> {
    const wasActive = await this.isActive(service);
    const wasEnabled = await this.isEnabled(service);
    this.#undo.push(async () => {
      if (!wasEnabled) await systemctl("disable", "--quiet", service);
      await (wasActive ? restart(service) : systemctl("stop", service));
    });
    await systemctl("daemon-reload");
    if (await systemctl("enable", "--quiet", service) && await restart(service)) return;
    throw cannotStart(service);
  }

  /** Stops a service, but leaves it enabled. Returns what undoes that, which must follow {@link restore}. */
  async pause(service: string): Promise<() => Promise<void>> {
    const wasActive = await this.isActive(service);
    if (wasActive) await systemctl("stop", service);
    return async () => {
      if (wasActive) await restart(service);
    };
  }

  /** Has a service start at each boot, and leaves it alone now. @throws VirtxError unavailable */
  async enable(service: string): Promise<void> {
    await systemctl("daemon-reload");
    if (await this.isEnabled(service)) return;
    this.#undo.push(async () => void await systemctl("disable", "--quiet", service));
    if (!await systemctl("enable", "--quiet", service)) throw cannotStart(service);
  }

  /** Has a service that runs read its configuration again. @throws VirtxError unavailable */
  async restartIfActive(service: string): Promise<void> {
    if (!await this.isActive(service)) return;
    this.#undo.unshift(async () => void await systemctl("restart", service));
    if (!await systemctl("restart", service)) throw cannotStart(service);
  }

  /**
   * Starts a service with one more of its sockets. systemd only starts a socket while its service does not
   * run, and a request at another socket would start that again.
   * @param unwanted a socket that is closed for good
   * @throws VirtxError unavailable
   */
  async startWithSocket(service: string, socket: string, unwanted?: string): Promise<void> {
    const wasEnabled = await this.isEnabled(socket);
    const replaced = unwanted !== undefined && await this.isOpen(unwanted) ? unwanted : undefined;
    const usual = ["", "-ro", "-admin"].map((kind) => `${service}${kind}.socket`);
    /** Restarts the service with these sockets beside the usual ones, and without the other one. */
    const restart = async (wanted: readonly string[], other: string | undefined) => {
      if (other !== undefined) await systemctl("disable", "--quiet", "--now", other);
      return (wanted.length === 0 || await systemctl("enable", "--quiet", ...wanted)) &&
        await systemctl("stop", `${service}.service`, ...usual) &&
        await systemctl("start", ...wanted, ...usual) &&
        await systemctl("start", `${service}.service`);
    };
    this.#undo.push(async () => {
      const before = [...wasEnabled ? [socket] : [], ...replaced === undefined ? [] : [replaced]];
      await restart(before, wasEnabled ? undefined : socket);
    });
    if (!await restart([socket], replaced)) throw cannotStart(service);
  }

  /** Stops a service, also at later boots. @throws VirtxError unavailable */
  async stop(service: string): Promise<void> {
    const wasActive = await this.isActive(service);
    const wasEnabled = await this.isEnabled(service);
    this.#undo.unshift(async () => {
      if (wasEnabled) await systemctl("enable", "--quiet", service);
      if (wasActive) await systemctl("start", service);
    });
    if (await systemctl("disable", "--quiet", "--now", service)) return;
    throw new VirtxError("unavailable", `The service ${service} cannot be stopped`);
  }

  /** Starts a service again without one of its sockets. @throws VirtxError unavailable */
  async startWithoutSocket(service: string, socket: string): Promise<void> {
    if (!await this.isOpen(socket)) return;
    this.#undo.unshift(async () => {
      await systemctl("stop", `${service}.service`);
      await systemctl("enable", "--quiet", "--now", socket);
      await systemctl("start", `${service}.service`);
    });
    await systemctl("disable", "--quiet", "--now", socket);
    if (await systemctl("restart", `${service}.service`)) return;
    throw cannotStart(service);
  }

  /** Returns all services to what they were. What fails has its reason in the journal. */
  async restore(): Promise<void> {
    if (this.#undo.length > 0) await systemctl("daemon-reload");
    for (const undo of this.#undo.splice(0)) await undo();
  }
}

function cannotStart(service: string): VirtxError {
  const more = `journalctl -u ${service} -n 20 shows why`;
  return new VirtxError("unavailable", `The service ${service} cannot be started: ${more}`);
}

/**
 * Waits for the end of the old process, but not until the new one is ready: virtxd may need hosts that change
 * at the same time, and tries again if something is missing. Returns whether it succeeded.
 */
async function restart(service: string): Promise<boolean> {
  return await systemctl("stop", service) && await systemctl("start", "--no-block", service);
}

/** Returns whether it succeeded. */
async function systemctl(...args: readonly string[]): Promise<boolean> {
  return await succeeds("systemctl", ...args);
}

async function succeeds(...argv: readonly string[]): Promise<boolean> {
  return await runInForeground({
    argv,
    env: Deno.env.toObject(),
    isOnItsOwn: true,
  }) === 0;
}
