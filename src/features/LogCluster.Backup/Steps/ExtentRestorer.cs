using LogCluster.Backup.Runtime;
using LogCluster.Storage.Directories;

namespace LogCluster.Backup.Steps;

/// <summary>Downloads extents, and appends them to the restored partitions that this broker leads. Thread-safe.</summary>
internal sealed class ExtentRestorer(BackupContext node)
{
    private const int SpaceCheckBytes = 1 << 20;

    /// <summary>The time after which a step returns its progress, so that a slow store causes no RPC timeout.</summary>
    private static readonly TimeSpan StepTimeMax = TimeSpan.FromSeconds(5);

    /// <summary>Appends the next extents to each restored log. A partition stops at its first corrupt extent.</summary>
    public async Task<RestoreExtentsResponse> AppendAsync(RestoreExtentsRequest request)
    {
        var (response, startedAt, uncheckedBytes) = (new RestoreExtentsResponse(), node.Time.GetTimestamp(), SpaceCheckBytes);
        var logs = request.Partitions.ToDictionary(saved => saved.Index, saved => new LogRestorer(node, request.TargetId, saved));
        var previousEnds = logs.ToDictionary(log => log.Key, log => log.Value.EndOffset);
        var reader = new ExtentReader(new(node.Repositories.At(request.Address), request.BackupId), request.SourceId, node.Memory);
        await foreach (
            var (extent, batches, damage) in reader.ReadAsync(request.Extents.Where(one => one.EndOffset > previousEnds[one.Partition]))
        )
        {
            var log = logs[extent.Partition];
            if ((uncheckedBytes += batches.Length) >= SpaceCheckBytes)
            {
                log.CheckSpace(uncheckedBytes - SpaceCheckBytes);
                uncheckedBytes = 0;
            }

            if (damage is not null)
                response.Damaged.Add(
                    new()
                    {
                        Partition = extent.Partition,
                        FromOffset = extent.FromOffset,
                        Problem = damage,
                    }
                );
            else if (log.Accepts(extent))
                log.Append(extent, batches);
            else
                break;
            // On a slow link all reads complete late. Discarding them would repeat the same downloads in every step.
            reader.IsDraining = node.Time.GetElapsedTime(startedAt) > StepTimeMax;
        }

        // The followers have fetched the previous step during this download.
        foreach (var (index, log) in logs)
            await log.WaitForReplicasAsync(previousEnds[index]);
        response.LogEndOffsets = request.Partitions.ConvertAll(saved => logs[saved.Index].EndOffset);
        return response;
    }

    /// <summary>Returns the free space of each log directory, less the headroom for other topics.</summary>
    public DiskSpaceResponse DescribeSpace() =>
        new()
        {
            AvailableBytes =
            [
                .. node.Partitions.Directories.Online.Select(directory =>
                {
                    var (totalBytes, usableBytes) = directory.Capacity;
                    return Math.Max(0, usableBytes - LogDirectory.HeadroomOf(totalBytes));
                }),
            ],
        };
}
