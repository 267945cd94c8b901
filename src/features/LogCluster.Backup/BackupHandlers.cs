using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using LogCluster.Node.Rpc;

namespace LogCluster.Backup;

/// <summary>
/// The handlers of the internal backup calls. They report a transient failure as KAFKA_STORAGE_ERROR, and a permanent one, such as a
/// corrupt object, as INVALID_REQUEST. Thread-safe.
/// </summary>
/// <param name="service">Returns the service, and builds it on first use.</param>
/// <param name="usesThreadPool">Returns whether handlers run on the thread pool; false in the simulator and under a test scheduler.</param>
internal sealed class BackupHandlers(RpcTable table, Func<BackupService> service, Func<bool> usesThreadPool)
{
    private BackupContext Node => service().Context;

    private CoordinatorSteps Coordinators => new(Node);

    private LogMarks Marks => new(Node);

    /// <summary>Adds all handlers to the table.</summary>
    public void Register()
    {
        AddOperation(RpcCalls.DescribeBackup, (_, context) => Task.FromResult(service().Describe(context)));
        AddOperation(RpcCalls.StartBackup, (request, context) => service().StartBackupAsync(request, context));
        AddOperation(RpcCalls.StopBackup, (_, context) => service().StopBackupAsync(context));
        AddOperation(RpcCalls.BackUpNow, (request, context) => Task.FromResult(service().BackUpNow(request, context)));
        AddOperation(RpcCalls.ListRestorePoints, (request, context) => service().ListRestorePointsAsync(request, context));
        AddOperation(RpcCalls.PreviewRestore, (request, _) => service().PreviewRestoreAsync(request));
        AddOperation(RpcCalls.StartRestore, (request, context) => service().StartRestoreAsync(request, context));
        AddOperation(RpcCalls.DescribeRestore, (_, context) => Task.FromResult(service().DescribeRestore(context)));
        AddOperation(RpcCalls.CancelRestore, (_, context) => service().CancelRestoreAsync(context));
        AddOperation(RpcCalls.ResumeRestoredTopics, (request, context) => service().ResumeRestoredTopicsAsync(request, context));
        AddStep(RpcCalls.ReadShareStates, request => Coordinators.ReadSharesAsync(request.Shard));
        AddStep(RpcCalls.AwaitMarkers, request => Coordinators.AwaitMarkersAsync(request.Shard));
        AddStep(RpcCalls.ReadAllGroupOffsets, request => Coordinators.ReadAllGroupOffsetsAsync(request));
        AddStep(RpcCalls.PauseSubscribers, request => Coordinators.PauseSubscribersAsync(request));
        AddStep(RpcCalls.PauseCommits, request => Coordinators.PauseCommitsAsync(request));
        AddStep(RpcCalls.ResumeCommits, request =>
            Task.FromResult(
                new ResumeCommitsResponse { WasPaused = Node.Services.Transactions.Coordinator.Commits.Resume(request.LeaseId) }
            )
        );
        AddStep(RpcCalls.CaptureStateOffsets, request => Marks.CaptureStateOffsetsAsync(request));
        AddStep(RpcCalls.CaptureEndOffsets, request => Marks.CaptureEndOffsetsAsync(request));
        AddStep(RpcCalls.UploadPack, request => PackWriter.CopyAsync(Node, request));
        AddStep(RpcCalls.RestoreExtents, request => new ExtentRestorer(Node).AppendAsync(request));
        AddStep(RpcCalls.DescribeDiskSpace, _ => Task.FromResult(new ExtentRestorer(Node).DescribeSpace()));
        AddStep(RpcCalls.DescribeDeletedLogs, _ => Task.FromResult(Node.Partitions.Deleted.Describe()));
        AddStep(RpcCalls.FinishLog, request =>
            new LogRestorer(Node, request.TargetId, request.Partition).FinishAsync(request.ReservedSchemaId, request.NextOffsetMin)
        );
        AddStepWithoutResult(RpcCalls.UpdateBackedUpOffsets, request => Marks.ReleaseAsync(request));
        AddStepWithoutResult(RpcCalls.RestoreGroupOffsets, request => Coordinators.WritePositionsAsync(request.Positions));
        AddStepWithoutResult(RpcCalls.RestoreShareState, request => Coordinators.WriteShareAsync(request.Share));
        AddStepWithoutResult(RpcCalls.CreateShareGroup, request => Coordinators.CreateShareGroupAsync(request.Shares));
        AddStepWithoutResult(RpcCalls.SkipProducerIds, request => Coordinators.SkipProducerIdsAsync(request.FirstIdMin));
        AddStepWithoutResult(RpcCalls.RestoreSchemas, request => Coordinators.WriteSchemasAsync(request));
    }

    /// <summary>Registers an operator's call. It fails with NOT_CONTROLLER unless this broker is the backup coordinator.</summary>
    private void AddOperation<TRequest>(RpcCall<TRequest, BackupResponse> call, Func<TRequest, RpcContext, Task<BackupResponse>> serve)
        where TRequest : class, IMessage<TRequest> => table.Add(call, (request, context) => RunAsync<BackupResponse>(context, async () =>
            {
                // Any broker can report that the backup is disabled.
                if (!Node.IsCoordinator && (call.Id != RpcId.DescribeBackup || Node.Address.Length > 0))
                    return new Fault(ErrorCode.NotController, $"broker {Node.Self} is not the backup coordinator");
                return await serve(request, context);
            }));

    internal void AddStep<TRequest, TResponse>(RpcCall<TRequest, TResponse> call, Func<TRequest, Task<TResponse>> step)
        where TRequest : class, IMessage<TRequest>
        where TResponse : class, IMessage<TResponse> => table.Add(call, (request, context) => RunAsync<TResponse>(context, async () =>
            {
                if (StepValidation.FaultOf(request) is { } fault)
                    return new Fault(ErrorCode.InvalidRequest, $"the {call.Name} request is invalid: {fault}");
                return await step(request);
            }));

    internal void AddStepWithoutResult<TRequest>(RpcCall<TRequest, EmptyMessage> call, Func<TRequest, Task> step)
        where TRequest : class, IMessage<TRequest> => AddStep(call, async request =>
        {
            await step(request);
            return new EmptyMessage();
        });

    /// <summary>Runs a handler once this broker's metadata is as new as the sender's, and converts expected failures to errors.</summary>
    internal async Task<RpcResult<TResponse>> RunAsync<TResponse>(RpcContext context, Func<Task<RpcResult<TResponse>>> handle)
        where TResponse : class
    {
        // Checksums and uploads must not block the event loop.
        if (usesThreadPool())
            await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        try
        {
            await Node.WaitForImageAsync(context.MetadataOffset);
            return await handle();
        }
        catch (Exception e) when (e.IsExpected())
        {
            return new Fault(e.IsPermanent() ? ErrorCode.InvalidRequest : ErrorCode.KafkaStorageError, e.Message.TrimEnd('.'));
        }
    }
}
