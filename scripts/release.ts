// SPDX-License-Identifier: GPL-2.0-or-later
/** `deno task release --key FILE`: see release/options.ts, and lib/docs/internals/publishing.md. */
import project from "../deno.json" with { type: "json" };
import { errorMessage } from "../lib/model/error.ts";
import { chooseForm } from "./build/form.ts";
import { buildArtifacts } from "./distribution/artifacts.ts";
import { debianPackagesOf, hasProgram, installTools, RELEASE_TOOLS } from "./distribution/tools.ts";
import { readWorkTree } from "./git.ts";
import { ROOT } from "./paths.ts";
import { print, printedProgress as progress } from "./progress.ts";
import { isMailbox, parseReleaseOptions, type ReleaseOptions, USAGE } from "./release/options.ts";
import { reportPlatforms } from "./release/platform_report.ts";
import { SigningKey } from "./release/signing_key.ts";
import { addRelease, checkSite, type Site } from "./release/site.ts";
import { handingBack } from "./root.ts";

async function release(options: ReleaseOptions): Promise<void> {
  const site: Site = { directory: options.output, url: options.url };
  const commit = await cleanCommit();
  await requireTools();
  const maintainer = await checkKey(options, site);
  // A compiled form that fails must not give way to the other one, which has not been through the same tests.
  const { form, fallback } = await chooseForm([...options.buildArgs], Deno.env);
  if (fallback !== undefined) progress.note(`NOTE: releasing the self-extracting form, because ${fallback}.`);

  await using held = new AsyncDisposableStack();
  await Deno.mkdir(`${ROOT}/dist`, { recursive: true });
  const unsigned = await Deno.makeTempDir({ dir: `${ROOT}/dist`, prefix: "unsigned-" });
  held.defer(() => Deno.remove(unsigned, { recursive: true }));
  const artifacts = await buildArtifacts({
    buildArgs: [`--form=${form}`],
    formats: ["deb", "rpm"],
    directoryOf: () => unsigned,
    maintainer,
    npmName: options.npmName,
  }, progress);
  if (await cleanCommit() !== commit) throw new Error("Another commit was checked out during the build");

  await using key = await SigningKey.open(options.key, options.passphraseFile);
  await progress.step("sign and index", () => addRelease(site, project.version, artifacts, key));
  if (form === "compiled" && Deno.env.has("DENORT_BIN")) {
    progress.note(
      "WARNING: the executable has the runtime in DENORT_BIN. Publish it only if that is Deno's own.",
    );
  }
  if (site.url === undefined) {
    progress.note("Without --url, virtxd.sources and virtxd.repo were not written.");
  }
  progress.note(`Released ${project.version} (${commit.slice(0, 9)}, ${form}) in ${site.directory}`);
  progress.note(`Signed with ${key.fingerprint}`);
  progress.note(`\n${await reportPlatforms()}`);
}

/** Returns the commit that is released. Nobody could build the same packages from uncommitted files. */
async function cleanCommit(): Promise<string> {
  const tree = await readWorkTree();
  if (tree === undefined) throw new Error("A release is made from a commit: this needs git, and a clone");
  if (tree.uncommitted.length === 0) return tree.commit;
  throw new Error(
    `A release is made from a commit, but these files are not committed:\n  ${tree.uncommitted.join("\n  ")}`,
  );
}

async function requireTools(): Promise<void> {
  const missing = await installTools(RELEASE_TOOLS, progress);
  if (missing.length > 0) {
    const packages = debianPackagesOf(missing).join(" ");
    throw new Error(`A release needs ${missing.join(", ")}. On Debian: apt-get install ${packages}`);
  }
  if (!await hasProgram("go")) throw new Error("A release needs Go, which builds the Serf in the .rpm");
}

/** Finds a wrong key before the build, which takes minutes. Returns the maintainer. */
async function checkKey(options: ReleaseOptions, site: Site): Promise<string> {
  await using key = await SigningKey.open(options.key, options.passphraseFile);
  await checkSite(site, project.version, key);
  const maintainer = options.maintainer ?? key.userId;
  if (isMailbox(maintainer)) return maintainer;
  throw new Error(`The key's user ID "${key.userId}" is not "Name <address>": add --maintainer`);
}

if (Deno.args.includes("--help") || Deno.args.includes("-h")) {
  print(USAGE);
} else {
  // Exiting removes the copy of the key. For root, handingBack does that after its own work.
  if (Deno.uid() !== 0) {
    for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
      Deno.addSignalListener(signal, () => Deno.exit(130));
    }
  }
  try {
    await using _files = handingBack();
    await release(parseReleaseOptions(Deno.args, Deno.env.get("INIT_CWD") ?? Deno.cwd()));
  } catch (error) {
    print(`${errorMessage(error)}\n`);
    Deno.exitCode = 1;
  }
}
