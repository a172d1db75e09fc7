// SPDX-License-Identifier: GPL-2.0-or-later
import { ExitCode } from "../cli/core/exit_code.ts";
import { reportFailure } from "../cli/core/failure.ts";
import { paragraph, section } from "../cli/help/layout.ts";
import { counted } from "../cli/output/human.ts";
import { sanitize } from "../cli/output/sanitize.ts";
import { type Terminal, terminalOf } from "../cli/output/terminal.ts";
import { didYouMean } from "../model/suggest.ts";
import { type Problem, problemText } from "../setup/problems.ts";
import { otherDefectLines } from "./defect_advice.ts";
import { diagnose, type Diagnosis } from "./diagnosis.ts";

const PROGRAM = "virtxd doctor";

/** What the command line asks for. */
type DoctorRequest =
  | { readonly kind: "help" }
  /** It cannot be understood, for this reason. */
  | { readonly kind: "mistake"; readonly message: string }
  | { readonly kind: "diagnose"; readonly json: boolean };

/**
 * `virtxd doctor`: says what is wrong with this host and its cluster, and what to do about it.
 * @param version of virtxd
 * @returns the exit code, which is 1 if anything is wrong
 */
export async function doctor(args: readonly string[], version: string): Promise<ExitCode> {
  const out = terminalOf(Deno.stdout, false);
  const err = terminalOf(Deno.stderr, !Deno.env.get("NO_COLOR"));
  const request = parseDoctorArguments(args);
  if (request.kind === "mistake") {
    err.line(`${PROGRAM}: ${request.message}; see ${PROGRAM} --help`);
    return ExitCode.usage;
  }
  try {
    let isSound = true;
    if (request.kind === "help") out.write(doctorHelp());
    else isSound = await examine(version, request.json, out);
    if (out.failure !== undefined) throw out.failure;
    return isSound ? ExitCode.ok : ExitCode.refused;
  } catch (error) {
    return reportFailure(error, PROGRAM, err);
  }
}

/** Prints what is wrong. Returns whether nothing is. */
async function examine(version: string, json: boolean, out: Terminal): Promise<boolean> {
  const diagnosis = await diagnose(version);
  if (json) out.write(JSON.stringify(diagnosis, undefined, 2) + "\n");
  else explain(diagnosis, out);
  return diagnosis.problems.length === 0;
}

/** Reads the arguments behind `virtxd doctor`. */
export function parseDoctorArguments(args: readonly string[]): DoctorRequest {
  const text = args.join(" ").replace(/^--output[ =]|^-o ?/, "-o ");
  if (args.includes("--help") || args.includes("-h")) return { kind: "help" };
  if (text === "") return { kind: "diagnose", json: false };
  if (text === "-o json") return { kind: "diagnose", json: true };
  const [first = ""] = args;
  const message = text.startsWith("-o ")
    ? "--output only supports json"
    : `it takes no argument ${first}${didYouMean(first, ["--output", "--help"])}`;
  return { kind: "mistake", message };
}

function explain(diagnosis: Diagnosis, out: Terminal): void {
  const { host, cluster, single, problems, advice, failover = [], engines = [] } = diagnosis;
  const name = sanitize(host);
  const print = (problem: Problem) =>
    out.line(problemText(problem).split("\n").map((line) => sanitize(line)).join("\n"));
  if (problems.length > 0) {
    out.line(`${name}: ${counted(problems.length, "problem")}`);
    problems.forEach(print);
  } else if (single) out.line(`${name} is healthy.`);
  else if (cluster === null) {
    out.line(
      `${name} is ready for a cluster: virtxd init creates one, and virtxd join adds this host to one.`,
    );
  } else out.line(`${name} and its cluster are healthy.`);
  for (const text of failover) out.line(`Failover takes ${sanitize(text)}.`);
  if (advice.length > 0) out.line("\nAdvice:");
  advice.forEach(print);
  const defects = otherDefectLines(engines);
  if (defects.length === 0) return;
  out.line("\nDefects of these versions that need no action (see Engine defects in the manual):");
  for (const line of defects) out.line(`  ${sanitize(line)}`);
}

function doctorHelp(): string {
  return [
    paragraph(
      "Reports what is wrong with this host and its cluster, and how to correct it. It checks the " +
        "programs, services and configuration files, certificates and permissions, clocks and firewalls, " +
        "the shared storage, sanlock and its watchdog, high availability and fence devices, the images of " +
        "VMs, the known defects of QEMU and libvirt, and what virtxd itself reports. It changes nothing.",
    ),
    `Usage: ${PROGRAM} [options]\n`,
    section("Options", [
      ["-o, --output json", "Print the problems and their remedies as JSON."],
      ["-h, --help", "Print this."],
    ]),
    section("Exit codes", [["0", "all is healthy"], ["1", "there are problems"], ["77", "not root"]]),
  ].join("\n");
}
