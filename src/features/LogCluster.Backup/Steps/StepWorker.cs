using LogCluster.Backup.Runtime;

namespace LogCluster.Backup.Steps;

/// <summary>Takes the steps that the director asks of this broker. Thread-safe.</summary>
internal sealed class StepWorker(BackupContext node)
{
    private readonly LogMarks _marks = new(node);
    private readonly CoordinatorSteps _coordinators = new(node);

    /// <summary>A failure is a part of the result.</summary>
    public async Task<BackupStepResult> RunAsync(BackupStep step)
    {
        try
        {
            await node.WaitForImageAsync(step.MetadataOffset);
            var excerpt = VersionPrefix.DecodeRecord<BackupPoint>(step.Excerpt, out _);
            await RunAsync(step, excerpt);
            return new() { Excerpt = VersionPrefix.Encode(excerpt) };
        }
        catch (Exception e) when (BackupContext.IsExpected(e))
        {
            return new() { Problem = e.Message, IsDamage = e is InvalidDataException };
        }
    }

    /// <summary>Each step writes its result into the excerpt.</summary>
    private Task RunAsync(BackupStep step, BackupPoint excerpt) =>
        (StepKind)step.Kind switch
        {
            StepKind.ReadPositions => _coordinators.ReadPositionsAsync(step.Shard, excerpt),
            StepKind.ReadShares => _coordinators.ReadSharesAsync(step.Shard, excerpt),
            StepKind.AwaitMarkers => _coordinators.AwaitMarkersAsync(step.Shard, excerpt),
            StepKind.MarkStates => _marks.MarkStatesAsync(excerpt),
            StepKind.MarkEnds => _marks.MarkEndsAsync(excerpt),
            StepKind.Copy => PackWriter.CopyAsync(node, step, excerpt.Topics[0]),
            StepKind.Release => _marks.ReleaseAsync(excerpt),
            StepKind.Fill => new LogFiller(node, step, excerpt.Topics[0]).FillAsync(),
            StepKind.Finish => new LogFiller(node, step, excerpt.Topics[0]).FinishAsync(),
            StepKind.WritePositions => _coordinators.WritePositionsAsync(excerpt.Positions),
            StepKind.WriteShare => _coordinators.WriteShareAsync(excerpt.Shares[0]),
            StepKind.CreateShareGroup => _coordinators.CreateShareGroupAsync(excerpt.Shares),
            StepKind.SkipProducerIds => _coordinators.SkipProducerIdsAsync(excerpt.NextProducerId),
            StepKind.WriteSchemas => _coordinators.WriteSchemasAsync(step),
            _ => throw new IOException($"broker {node.Self} runs an older version"),
        };
}

/// <summary>The numbers travel between nodes.</summary>
internal enum StepKind : sbyte
{
    ReadPositions,
    ReadShares,
    AwaitMarkers,
    MarkStates,
    MarkEnds,
    Copy,
    Release,
    Fill,
    Finish,
    WritePositions,
    WriteShare,
    CreateShareGroup,
    SkipProducerIds,
    WriteSchemas,
}
