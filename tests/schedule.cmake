# Says which tests run together, and which of them only scripts/test --long runs (CONCERTO_LONG_TESTS).

# Runs only the cases that match one of RUN (default: all) and none of SKIP. A later call replaces an earlier one.
#   concerto_cases(TEST... [RUN pattern...] [SKIP pattern...])
function(concerto_cases)
  cmake_parse_arguments(PARSE_ARGV 0 arg "" "" "RUN;SKIP")
  list(JOIN arg_RUN : run)
  list(JOIN arg_SKIP : skip)
  set_property(TEST ${arg_UNPARSED_ARGUMENTS} PROPERTY ENVIRONMENT_MODIFICATION "GTEST_FILTER=set:${run}-${skip}")
endfunction()

# scripts/test runs twice as many at a time as there are processors, since tests of processes mostly wait. Those that
# compute all the time count for two, and the longest begin first. Nothing runs beside those that measure a network, or
# hold workers to limits of a second.
set(emulation conformance_cuda_on_host conformance_cuda_on_host_more kernels_cuda_solvers cluster_cuda)
set_tests_properties(${emulation} conformance sim sim_more cluster_sync configs_test container_test
  firewall_test joining_test outages_test scale_test simulated_gpu_test gpu_defaults_test PROPERTIES PROCESSORS 2)
# A new build knows no times. This order alternates between tests that compute and tests that wait, so that the
# processors stay busy, and it leaves the short tests for the end.
set(cost 1000)
foreach(test configs_test stress_test simulated_gpu_test detection_test gpu_defaults_test
    partitions_test conformance_store slurm_test
    conformance etcd_test job_test kernels_cuda_solvers lost_launchers_test operations_test conformance_cuda_on_host
    surroundings_test kubernetes_test conformance_cuda_on_host_more doctor_test container_test compatibility_test
    serve_job_test package_test drain_test outages_test s3_test conformance_communicator cluster_test joining_test
    softmax_test partitioned_test cluster_sync serve_test library_test data kernels_cuda model)
  set_tests_properties(${test} PROPERTIES COST ${cost})
  math(EXPR cost "${cost} - 1")
endforeach()
set_tests_properties(comm_tls conformance_channel bench_sweep_test gpu_check_test interrupt_test levels_test
  namespaces_test PROPERTIES RUN_SERIAL ON)

# These start Slurm, sshd or podman, so scripts/test runs them only with --cluster.
set_property(TEST container_test kubernetes_test slurm_test ssh_test APPEND PROPERTY LABELS services)

# Whole solvers take long on the simulated GPU, so scripts/test --quick leaves them out.
set(solver_cases Objectives/CudaAlsLarge* *TrainOnCuda* *MemoryOnCuda* Sgd.* SgdOnCuda.* *HoweverLateItsStreamsAre)
concerto_cases(kernels_cuda SKIP ${solver_cases})
concerto_cases(kernels_cuda_solvers RUN ${solver_cases})

# With a sanitizer, kernels take ten times as long. There each operation runs once, on its small problems.
if(CMAKE_BUILD_TYPE STREQUAL "Debug")
  concerto_cases(conformance conformance_cuda_on_host conformance_cuda_on_host_more
    RUN *SingleRowsAndColumns*BiasedNu1 *SingleRowsAndColumns*AlphaProduct *Momentum*BiasedNu1 *Storage* *OfOneRow*
    *PartsAddUp* *TopK.Ties* *SgdDirect*)
  concerto_cases(kernels_cuda SKIP ${solver_cases} *AlsLarge* *Train*)
  concerto_cases(kernels_cuda_solvers RUN ${solver_cases} SKIP *AlsLarge* *Train*)
endif()
# The scripts, and the commands that they run, get more time there.
if(CMAKE_BUILD_TYPE STREQUAL "Debug" AND NOT is_short_sanitizer_run)
  set_tests_properties(${script_tests} PROPERTIES TIMEOUT 3600)
  set_property(TEST ${script_tests} APPEND PROPERTY ENVIRONMENT CONCERTO_TIMEOUT_FACTOR=3)
endif()
# The threads of a simulated kernel are fibers of one thread, so ThreadSanitizer has nothing to find in them.
if(CMAKE_CXX_FLAGS_DEBUG MATCHES "sanitize=thread")
  set_tests_properties(${emulation} kernels_cuda PROPERTIES DISABLED ON)
endif()

if(CONCERTO_LONG_TESTS)
  set_tests_properties(write_history_test PROPERTIES TIMEOUT 3600)  # It has three runs of 200 kills.
  return()
endif()

# The rest of this file leaves out what a merge need not wait for. First: more orders of threads, groups of
# other sizes, a second thousand seeds, a minute of kills, the files in configs/, the benchmark scripts, and what the
# scripts mark with the help of e2e/long_runs.py.
set_property(TEST conformance conformance_cuda_on_host conformance_cuda_on_host_more library ${script_tests} APPEND PROPERTY
  ENVIRONMENT CONCERTO_SHORT_TESTS=1)
set_property(TEST write_history_test APPEND PROPERTY ENVIRONMENT CONCERTO_KILLS=12)
concerto_cases(conformance_communicator SKIP Groups/*8 Groups/*4 Groups/*2)
concerto_cases(data SKIP BuilderTest.GivesTheSameBytesUnderAllSettings BuilderTest.MatchesTheIdsOfATestFileOfAnyKind)
concerto_cases(cluster_sync SKIP *PartitionedUsersAreSolvedAgainFromTheMirroredItems *InManyDivisions* *AtEveryOperation*
  *InDrawnOrders*)
concerto_cases(cluster_cuda SKIP *InEveryLayout* LossOfAGpu.AtAny*)
set_tests_properties(bench_test configs_test gpu_check_test sim_more stress_test PROPERTIES DISABLED ON)

if(NOT CMAKE_BUILD_TYPE STREQUAL "Debug")
  # The kernels of the CPU run each kind of objective with one exponent of the regularization. The simulated GPU takes
  # one explicit and one implicit objective, one in each precision. The cases that train for many epochs or at the
  # largest ranks are left out.
  set(similar_objectives *Nu0 *Nu05 *AlphaProductNu1 *UnobservedIgnored)
  concerto_cases(conformance SKIP ${similar_objectives} *AlsLargeRank.Cholesky* *LargeRank*AlphaProduct)
  concerto_cases(conformance_cuda_on_host conformance_cuda_on_host_more
    SKIP ${similar_objectives} *ExplicitNu1 *AlphaOnePlus *Unobserved *UnobservedWeights *Fp32AlphaProduct *Bf16BiasedNu1
    *LargeRank* *RanksOfManyTiles*AlphaProduct *TheLossNeverRises* *FullRuns* *FoldingInATrainingUser* *Sgd.ManyBlocks*
    *TopK.ManyQueries* *Subspace.RowsAgree*BiasedNu1 *SolvedExactly*AlphaProduct *TopK.ScoresAgree*Bf16*)
  concerto_cases(kernels_cuda_solvers RUN ${solver_cases}
    SKIP *CudaAlsLargest* *CudaAlsLarge.*Nu0* *CudaAlsLarge.*/Explicit* *CudaAlsLarge.*/Unobserved* *CudaAlsLarge.*/AlphaOnePlus
    *CudaAlsLarge.*/AlphaProductNu1 *TrainOnCuda*Fp32 *DefaultModeReachesTheQuality* *HoweverLateItsStreamsAre
    SgdOnCuda.ReachesTheErrorOfTheReference)
  return()
endif()

# Leaves test programs out of the build, and their tests out of the run.
function(concerto_leave_out)
  foreach(name ${ARGN})
    set_target_properties(${name}_test PROPERTIES EXCLUDE_FROM_ALL ON)
  endforeach()
  set_tests_properties(${ARGN} PROPERTIES DISABLED ON)
endfunction()

# A debug build has no tests of the kernels against the reference or on the simulated GPU.
concerto_leave_out(cli_cuda cluster_cuda conformance conformance_cuda_on_host kernels_cuda)
set_target_properties(concerto_conformance concerto_kernels_cuda_on_host concerto-emulated PROPERTIES EXCLUDE_FROM_ALL ON)
set_tests_properties(${emulation} PROPERTIES DISABLED ON)

# The short run under AddressSanitizer keeps the fuzzing harnesses, the unit tests of the code that reads files and
# messages, and some scripts. Those cover bad input, the commands, the launcher, and the messages of jobs.
if(is_short_sanitizer_run)
  concerto_leave_out(cli cluster_control cluster_sync compatibility_headers conformance_channel conformance_communicator
    conformance_store comm_nccl kernels_cpu launcher library relay train)
  concerto_cases(model SKIP *EveryFlippedBit* *RemoteWriters*)
  concerto_cases(data SKIP Grouping.InPlace* BuilderTest.GivesTheSameBytes* BuilderTest.MatchesTheIds* BuilderTest.Caps*)
  concerto_cases(base comm_embedded comm_tls replication serve SKIP RemoteDirectory.ThePointerAlways* *Simulation.*
    Roles.EveryCell* Placement.* Ledger.ReadsKeep* Replica.EveryAnswer*)
  list(REMOVE_ITEM script_tests bad_input_test ids_test launcher_test lists_test
    sentinel_test spreadsheet_test values_test versions_test)
  set_target_properties(concerto-sim fake_cudart fake_nccl relay PROPERTIES EXCLUDE_FROM_ALL ON)
  set_tests_properties(${script_tests} ptxas_budget_test sim PROPERTIES DISABLED ON)
endif()
