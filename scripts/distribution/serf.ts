// SPDX-License-Identifier: GPL-2.0-or-later
import { dirname } from "node:path";
import { type Architecture, DEBIAN_NAMES } from "../../lib/model/architecture.ts";
import { SERF_GO_PACKAGE } from "../../lib/posix/distribution.ts";
import { PACKAGED_SERF } from "../../lib/setup/serf_unit.ts";
import { must, run } from "../command.ts";
import { exists } from "../files.ts";

const LICENCES = "/usr/share/doc/virtxd/copyright.serf";

/**
 * Builds Serf, which RHEL does not package, and writes it and its licences below a directory that stands
 * for /. Go verifies the modules against its checksum database.
 * @returns false if this machine has no Go
 */
export async function layOutSerf(root: string, arch: Architecture = Deno.build.arch): Promise<boolean> {
  if ((await run(["sh", "-c", "command -v go"])).code !== 0) return false;
  const program = root + PACKAGED_SERF;
  await Deno.mkdir(dirname(program), { recursive: true });
  await buildSerf(program, arch);
  await Deno.mkdir(dirname(root + LICENCES), { recursive: true });
  await Deno.writeTextFile(root + LICENCES, await licencesOf(program));
  await must(["chmod", "-R", "u=rwX,go=rX", root]);
  return true;
}

async function buildSerf(program: string, arch: Architecture): Promise<void> {
  // Go refuses GOBIN for another architecture, so the program is taken from a GOPATH of its own.
  const goPath = await Deno.makeTempDir({ prefix: "virtxd-serf-" });
  try {
    await must(["go", "install", "-trimpath", "-ldflags=-s -w", SERF_GO_PACKAGE], {
      env: {
        GOPATH: goPath,
        GOBIN: "",
        GOMODCACHE: (await must(["go", "env", "GOMODCACHE"])).trim(),
        GOARCH: DEBIAN_NAMES[arch], // Go has the same names
        CGO_ENABLED: "0", // static, so that it runs with any glibc
      },
      timeoutMs: 900_000,
    });
    const directory = arch === Deno.build.arch ? "bin" : `bin/linux_${DEBIAN_NAMES[arch]}`;
    await Deno.copyFile(`${goPath}/${directory}/serf`, program);
  } finally {
    await Deno.remove(goPath, { recursive: true });
  }
}

async function licencesOf(program: string): Promise<string> {
  const [cache, goRoot] = (await must(["go", "env", "GOMODCACHE", "GOROOT"])).split("\n");
  const modules = (await must(["go", "version", "-m", program])).matchAll(/^\t(?:mod|dep)\t(\S+)\t(\S+)/gm);
  const texts = ["Serf is built from these unmodified Go modules. Get their source with go mod download."];
  for (const [, path, version] of modules) {
    const name = `${path}@${version}`;
    const directory = `${cache}/${name.replace(/[A-Z]/g, (letter) => `!${letter.toLowerCase()}`)}`;
    const files = (await Array.fromAsync(Deno.readDir(directory))).map((entry) => entry.name)
      .filter((file) => /^(licen[cs]e|copying|notice)/i.test(file)).sort();
    if (files.length === 0) throw new Error(`The Go module ${name} has no licence file`);
    texts.push(
      `== ${name}`,
      ...await Promise.all(files.map((file) => Deno.readTextFile(`${directory}/${file}`))),
    );
  }
  // Debian's Go lacks the file. Its text is that of the golang.org/x modules.
  const own = `${goRoot}/LICENSE`;
  texts.push("== Go", await exists(own) ? await Deno.readTextFile(own) : "See golang.org/x/sys above.\n");
  return texts.join("\n\n");
}
