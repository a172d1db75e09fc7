// SPDX-License-Identifier: GPL-2.0-or-later
/** The parts of the home page that follow the first screen. One module keeps the number of files low. */
export { OperationSummary } from "../parts/operation_objects.tsx";
export { ClusterLoad } from "./cluster_load.tsx";
export { ProblemList } from "./problem_list.tsx";
export { Checklist, checkSteps } from "./checklist_steps.tsx";
