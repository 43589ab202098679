#!/usr/bin/env bash
# A Concerto run under Slurm: one launcher on each node, as many ranks on each as RANKS_PER_NODE says.
#
#   RANKS_PER_NODE=8 sbatch --nodes=2 --cpus-per-task=32 launcher/slurm/train.sbatch concerto train run.toml
#
# A task is a launcher, so --cpus-per-task is what the ranks of one node share; --exclusive gives them the whole node.
# For GPUs add --gpus-per-node, as many as ranks. LAUNCH_OPTIONS="--min-ranks 8" gives the launchers more options.
#
# Options of sbatch win over the lines below. concerto-launch reads node, rank and host list from what srun sets in the
# environment; it needs neither MPI nor PMI. Log files: one for the job, and logs/JOB/rank-R.log for each rank.
#
# Launchers of several nodes join by a file in the folder that the job was submitted from, which the nodes must share;
# the first of them is met at the name that Slurm has for its node, or at CONCERTO_RENDEZVOUS (HOST:PORT) if it is set.
#
# What has been run: this very file, by tests/e2e/deployment/slurm_test.py, on Slurm 22.05 with one and with two nodes, both of them
# on one machine. Not run: GPUs, several machines, other versions of Slurm.
#SBATCH --job-name=concerto
#SBATCH --nodes=1
#SBATCH --ntasks-per-node=1
# The least; as --cpus-per-task it would also be the most, against --exclusive and --cpus-per-gpu.
#SBATCH --mincpus=2
#SBATCH --output=%x-%j.log
# A job that is requeued begins anew, and keeps the log of its earlier lives.
#SBATCH --open-mode=append
# Two minutes before the time limit, the launcher gets SIGTERM and passes it on: training keeps its last epoch.
#SBATCH --signal=TERM@120
# The job outlives a node that fails, as the run does.
#SBATCH --no-kill
set -euo pipefail

[ "$#" -gt 0 ] || { echo "usage: sbatch $(basename "$0") PROGRAM [ARGUMENTS]" >&2; exit 2; }

ranks=${RANKS_PER_NODE:-1}
if [ "${SLURM_CPUS_PER_TASK:-$SLURM_CPUS_ON_NODE}" -lt "$ranks" ]; then
  echo "warning: a node has fewer CPUs than its $ranks ranks: give sbatch --cpus-per-task=$ranks or more" >&2
fi

read -ra options <<<"${LAUNCH_OPTIONS:-}"
# --cpus-per-task: since Slurm 22.05 srun does not take it from the job, and may bind a launcher to one CPU.
# --kill-on-bad-exit: when a task fails, Slurm ends the others, whatever state they are in.
# The status of srun, and so of the job, is the highest of the tasks.
step=(srun --ntasks-per-node=1 --kill-on-bad-exit=1 --no-kill
  ${SLURM_CPUS_PER_TASK:+"--cpus-per-task=$SLURM_CPUS_PER_TASK"})
# --join-file: one for each life of the job, since a node that failed leaves its own behind.
life=$SLURM_JOB_ID-${SLURM_RESTART_COUNT:-0}
launcher=(concerto-launch --nproc-per-node "$ranks" --log-dir "logs/$SLURM_JOB_ID"
  --join-file "$SLURM_SUBMIT_DIR/.concerto-join-$life" "${options[@]}" -- "$@")

# Whether the job survives a launcher that was killed or cut off is for the others to say, not for Slurm.
# A file in the place of the shell's name takes the launcher's own status.
# shellcheck disable=SC2016
dispensable='trap : INT TERM HUP; "$@"; s=$?; [ "$0" = sh ] || echo $s >"$0"; exit $((s == 1 || s > 128 ? 0 : s))'
if [[ "${CONCERTO_RENDEZVOUS:-} ${LAUNCH_OPTIONS:-}" != *etcd://* ]]; then
  # shellcheck disable=SC2016
  exec "${step[@]}" sh -c '[ "$SLURM_PROCID" != 0 ] || exec "$@"; '"$dispensable" sh "${launcher[@]}"
fi

# With etcd the first launcher too may be lost, and the last to end knows how the job has.
status_file=$SLURM_SUBMIT_DIR/.concerto-status-$life
trap 'rm -f "$status_file"' EXIT
trap : INT TERM HUP
"${step[@]}" sh -c "$dispensable" "$status_file" "${launcher[@]}"
read -r status <"$status_file"
exit "$status"
