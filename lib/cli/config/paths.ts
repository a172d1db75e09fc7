// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { isAbsolute } from "../../posix/local_path.ts";
import { IS_WINDOWS } from "../../posix/platform.ts";

/** Reads an environment variable. */
type Environment = (name: string) => string | undefined;

/**
 * The path of the client's configuration file.
 * @throws VirtxError bad_configuration if the user has no home
 */
export function configPath(env: Environment): string {
  const path = configPathIfAny(env);
  if (path !== undefined) return path;
  throw new VirtxError(
    "bad_configuration",
    "HOME is not set, so there is no configuration file: specify one with VIRTX_CONFIG",
  );
}

/** The path of the client's configuration file, or undefined if the user has no home. */
export function configPathIfAny(env: Environment): string | undefined {
  return env("VIRTX_CONFIG") || below(env, "XDG_CONFIG_HOME", ".config", "virtx/config.toml");
}

/**
 * The user's home, or undefined if there is none. The launcher of the self-extracting form passes it on in
 * VIRTX_HOME, because the runtime gets another one.
 */
export function homeOf(env: Environment): string | undefined {
  return absolute(env("VIRTX_HOME") ?? env(IS_WINDOWS ? "USERPROFILE" : "HOME"));
}

/** The directory of the client's caches, or undefined if the user has no home. */
export function cachePath(env: Environment): string | undefined {
  return below(env, "XDG_CACHE_HOME", ".cache", "virtx");
}

/** The path, unless it is relative: the working directory has nothing to do with it. */
function absolute(path: string | undefined): string | undefined {
  return isAbsolute(path ?? "") ? path : undefined;
}

/** A path below a directory of the XDG Base Directory Specification, which is in the home by default. */
function below(env: Environment, variable: string, inHome: string, path: string): string | undefined {
  const home = homeOf(env);
  const base = absolute(env(variable)) ?? (home === undefined ? undefined : `${home}/${inHome}`);
  return base === undefined ? undefined : `${base}/${path}`;
}
