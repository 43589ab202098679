#!/usr/bin/env bash
# Runs Concerto under Slurm, with one launcher and RANKS_PER_NODE workers (default: 1) on each node.
#
#   RANKS_PER_NODE=8 sbatch --nodes=2 --cpus-per-task=32 launcher/slurm/train.sbatch concerto train run.toml
#
# Each Slurm task is a launcher, so the workers on a node share --cpus-per-task. Use --exclusive to give them the whole
# node. For GPUs, set --gpus-per-node to the number of workers per node. Pass extra concerto-launch options in
# LAUNCH_OPTIONS, for example LAUNCH_OPTIONS="--min-ranks 8".
#
# Options on the sbatch command line override the directives below. concerto-launch reads the node rank and the host
# list from the variables that srun sets; it needs neither MPI nor PMI. The job has one log file, and each worker also
# logs to logs/JOB/rank-R.log.
#
# On several nodes, the launchers exchange a join token through a file in the submit directory, which all nodes must
# share. The rendezvous address is the Slurm name of the first node, or CONCERTO_RENDEZVOUS (HOST:PORT) if it is set.
#
# Tested by tests/e2e/deployment/slurm_test.py on Slurm 22.05, with one and two nodes on a single machine.
# Not tested with GPUs, separate machines or other Slurm versions.
#SBATCH --job-name=concerto
#SBATCH --nodes=1
#SBATCH --ntasks-per-node=1
# Only a minimum. --cpus-per-task would also be a maximum, and would conflict with --exclusive and --cpus-per-gpu.
#SBATCH --mincpus=2
#SBATCH --output=%x-%j.log
# A requeued job resumes from its last checkpoint, if output.checkpoints is set, and appends to the same log.
#SBATCH --open-mode=append
# Send SIGTERM two minutes before the time limit, so that the workers can save the last complete epoch.
#SBATCH --signal=TERM@120
# Keep the job running if a node fails, because Concerto can recover from that.
#SBATCH --no-kill
set -euo pipefail

[ "$#" -gt 0 ] || { echo "usage: sbatch $(basename "$0") PROGRAM [ARGUMENTS]" >&2; exit 2; }

ranks=${RANKS_PER_NODE:-1}
if [ "${SLURM_CPUS_PER_TASK:-$SLURM_CPUS_ON_NODE}" -lt "$ranks" ]; then
  echo "warning: a node has fewer CPUs than its $ranks workers; pass --cpus-per-task=$ranks or more to sbatch" >&2
fi

# This is `concerto train --auto-resume`, also if PROGRAM is a script that calls it.
export CONCERTO_AUTO_RESUME=${CONCERTO_AUTO_RESUME:-1}

read -ra options <<<"${LAUNCH_OPTIONS:-}"
# --cpus-per-task: since Slurm 22.05, srun does not inherit this from the job and may bind a launcher to one CPU.
# --kill-on-bad-exit: if a task fails, Slurm stops the other tasks, even unresponsive ones.
# The exit status of srun, and therefore of the job, is the highest status of any task.
step=(srun --ntasks-per-node=1 --kill-on-bad-exit=1 --no-kill
  ${SLURM_CPUS_PER_TASK:+"--cpus-per-task=$SLURM_CPUS_PER_TASK"})
# --join-file: each attempt of the job uses a new file, because a failed node leaves the old file behind.
life=$SLURM_JOB_ID-${SLURM_RESTART_COUNT:-0}
launcher=(concerto-launch --nproc-per-node "$ranks" --log-dir "logs/$SLURM_JOB_ID" --leave-on-sigterm
  --join-file "$SLURM_SUBMIT_DIR/.concerto-join-$life" "${options[@]}" -- "$@")

# Hide the failure of a killed or disconnected launcher from Slurm; the other launchers decide if the job continues.
# If $0 is a file name instead of "sh", the launcher's real exit status is written to that file.
# shellcheck disable=SC2016
dispensable='trap : INT TERM HUP; "$@"; s=$?; [ "$0" = sh ] || echo $s >"$0"; exit $((s == 1 || s > 128 ? 0 : s))'
if [[ "${CONCERTO_RENDEZVOUS:-} ${LAUNCH_OPTIONS:-}" != *etcd://* ]]; then
  # shellcheck disable=SC2016
  exec "${step[@]}" sh -c '[ "$SLURM_PROCID" != 0 ] || exec "$@"; '"$dispensable" sh "${launcher[@]}"
fi

# With etcd, the job can also survive the loss of launcher 0. The last launcher to exit reports the job's status.
status_file=$SLURM_SUBMIT_DIR/.concerto-status-$life
trap 'rm -f "$status_file"' EXIT
trap : INT TERM HUP
"${step[@]}" sh -c "$dispensable" "$status_file" "${launcher[@]}"
read -r status <"$status_file"
exit "$status"
