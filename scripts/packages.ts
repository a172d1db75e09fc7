// SPDX-License-Identifier: GPL-2.0-or-later
import { fileURLToPath } from "node:url";
import { CommandError, must, run } from "./command.ts";
import { demoPackages, labPackages } from "./packages/names.ts";
import { libvirtInApt, matchingBackports } from "./packages/versions.ts";
import type { Progress } from "./progress.ts";
import { asRoot, NoRoot } from "./root.ts";

/** The packages for creating a new Debian, see fresh_root.sh, and for connecting to one that was booted. */
export const FRESH_ROOT_PACKAGES = ["debootstrap", "git", "openssh-client"] as const;

/** The packages for the tests of the page. The fonts make its screenshots the same on all machines. */
export const BROWSER_PACKAGES = ["chromium", "fonts-dejavu-core", "fonts-inter"] as const;

/** Packages are missing, and this user may not install them. The message contains the command to run. */
export class PackagesMissing extends Error {
  override readonly name = "PackagesMissing";
}

/**
 * Makes apt ask no questions, ignore the user's locale, wait for other apt processes and restart no services.
 */
const APT_ENV = { DEBIAN_FRONTEND: "noninteractive", LC_ALL: "C", NEEDRESTART_SUSPEND: "1" };
const APT_VARIABLES = Object.entries(APT_ENV).map(([name, value]) => `${name}=${value}`);
const APT_GET = [
  "apt-get",
  "--yes",
  "--quiet",
  "--option=DPkg::Lock::Timeout=120",
  "--option=Acquire::Retries=3",
];
const APT_TIMEOUT_MS = 15 * 60_000;

/** Installs packages without their services. */
const INSTALLER = fileURLToPath(new URL("packages/install.sh", import.meta.url));
/** The file in which the installer records unfinished work. */
const UNFINISHED = "/var/lib/misc/virtxd-installing";

/**
 * Installs the missing Debian packages of the lab. This neither starts services on this machine nor enables
 * them. An interrupted installation is completed.
 * @param more additional packages
 * @throws {PackagesMissing} if this process is not root and cannot become root
 * @throws Error if this is not Debian on amd64
 */
export async function ensurePackages(progress: Progress, more: readonly string[] = []): Promise<void> {
  await ensureOnly(progress, [...labPackages(await thisRelease(), await libvirtVersion()), ...more]);
}

/** Like {@link ensurePackages}, but only what the demo uses. */
export async function ensureDemoPackages(progress: Progress, more: readonly string[] = []): Promise<void> {
  await ensureOnly(progress, [...demoPackages(await thisRelease(), await libvirtVersion()), ...more]);
}

/** Like {@link ensurePackages}, but without the packages of the lab. */
export async function ensureOnly(progress: Progress, names: readonly string[]): Promise<void> {
  const missing = await missingPackages(names);
  try {
    if (await exists(UNFINISHED) && !await installerRuns()) {
      await progress.step("Finish an installation of Debian packages that was cut off", () => install([]));
    }
    if (missing.length === 0) return;
    await asRoot([]);
    const some = `${missing.length} Debian packages`;
    await progress.step(`Download ${some}: ${missing.join(" ")}`, () => download(missing));
    await progress.step(`Install ${some}`, async () => install(await matchingBackports(missing)));
  } catch (error) {
    if (!(error instanceof NoRoot)) throw error;
    throw new PackagesMissing(
      `These Debian packages are missing; run this as root, then try again:\n\n  ` +
        `apt-get install --no-install-recommends ${(await matchingBackports(missing)).join(" ")}\n`,
    );
  }
}

/** Whether another process is installing packages. A lab that needs none of them does not wait for it. */
async function installerRuns(): Promise<boolean> {
  const pid = await Deno.readTextFile("/run/virtxd-packages.pid").catch(() => "0");
  const command = await Deno.readTextFile(`/proc/${pid.trim()}/cmdline`).catch(() => "");
  return command.includes("packages/install.sh");
}

/**
 * Downloads packages without installing them. If apt's lists are outdated, they are refreshed.
 * @param directory a directory for the files below it
 * @returns the paths of the .deb files
 */
export async function downloadPackages(
  names: () => Promise<readonly string[]>,
  directory: string,
): Promise<string[]> {
  let place = directory;
  await freshLists(async () => {
    // One for each attempt: the first may have got some packages in their outdated versions.
    place = await Deno.makeTempDir({ dir: directory });
    const options = { cwd: place, env: APT_ENV, timeoutMs: APT_TIMEOUT_MS };
    const wanted = await names();
    if (wanted.length > 0) await must(["apt-get", "--quiet", "download", ...wanted], options);
  });
  return (await Array.fromAsync(Deno.readDir(place))).map(({ name }) => `${place}/${name}`);
}

/**
 * Returns the names of a package's dependencies, from apt's lists.
 * @throws {CommandError} if the package is not in them
 */
export async function packageDependencies(name: string): Promise<string[]> {
  const fields = await must(["apt-cache", "show", "--no-all-versions", name], { env: APT_ENV });
  const depends = /^Depends: (.*)$/m.exec(fields)?.[1] ?? "";
  return depends.split(/[,|]/).map((entry) => entry.trim().replace(/[ :].*$/, "")).filter((entry) =>
    entry !== ""
  );
}

/**
 * Returns these packages and all that they depend on, without those that are installed.
 * @throws {CommandError} if one is not in apt's lists
 */
export async function packagesToAdd(names: readonly string[]): Promise<string[]> {
  const plan = await must(["apt-get", "--simulate", "install", "--no-install-recommends", ...names], {
    env: APT_ENV,
  });
  return Array.from(plan.matchAll(/^Inst (\S+) /gm), ([, name = ""]) => name);
}

/** Returns this machine's os-release(5). @throws Error if the lab cannot run on its architecture */
async function thisRelease(): Promise<string> {
  if (Deno.build.arch !== "x86_64") {
    throw new Error(`The lab runs on amd64 only, and this machine is ${Deno.build.arch}`);
  }
  return await Deno.readTextFile("/etc/os-release").catch(() => ""); // then there is no dpkg either
}

/**
 * Returns the version of libvirt that is installed, or else the one that apt would install. It is undefined
 * if there is no apt, or if apt has no package lists and this user cannot fetch them.
 */
async function libvirtVersion(): Promise<string | undefined> {
  try {
    const known = await libvirtInApt();
    if (known !== undefined) return known;
    await apt("update");
    return await libvirtInApt();
  } catch (error) {
    if (error instanceof NoRoot || error instanceof Deno.errors.NotFound) return undefined;
    throw error;
  }
}

async function missingPackages(names: readonly string[]): Promise<string[]> {
  const query = ["dpkg-query", "--show", "--showformat=${db:Status-Status} ${Package}\\n", ...names];
  let stdout: string;
  try {
    ({ stdout } = await run(query));
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    throw new Error("The lab runs on Debian (12 or later): this machine has no dpkg");
  }
  const installed = new Set(stdout.split("\n").filter((line) => line.startsWith("installed ")));
  return names.filter((name) => !installed.has(`installed ${name}`));
}

async function download(names: readonly string[]): Promise<void> {
  await freshLists(async () => {
    await apt("install", "--download-only", "--no-install-recommends", ...await matchingBackports(names));
  });
}

/**
 * Installs packages in a separate session, because Ctrl-C must not interrupt it. It takes only a short time.
 */
async function install(names: readonly string[]): Promise<void> {
  const signals = ["SIGINT", "SIGTERM"] as const;
  let interrupted = false;
  const wait = () => void (interrupted = true);
  for (const signal of signals) Deno.addSignalListener(signal, wait);
  try {
    const installer = ["env", ...APT_VARIABLES, "setsid", "--wait", "sh", INSTALLER, ...names];
    await must(await asRoot(installer), { timeoutMs: APT_TIMEOUT_MS });
  } finally {
    for (const signal of signals) Deno.removeSignalListener(signal, wait);
  }
  if (interrupted) Deno.exit(130);
}

async function apt(...args: readonly string[]): Promise<void> {
  await must(await asRoot(["env", ...APT_VARIABLES, ...APT_GET, ...args]), { timeoutMs: APT_TIMEOUT_MS });
}

/**
 * Runs apt. If it fails, the package lists are refreshed (a new machine has none, an old one outdated ones)
 * and it is tried once more.
 */
async function freshLists(task: () => Promise<void>): Promise<void> {
  try {
    await task();
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    await apt("update");
    await task();
  }
}

async function exists(path: string): Promise<boolean> {
  try {
    await Deno.lstat(path);
    return true;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}
