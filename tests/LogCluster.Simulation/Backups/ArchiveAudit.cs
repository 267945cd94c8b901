using LogCluster.Backup.Format;
using LogCluster.Storage.Objects;

namespace LogCluster.Simulation.Backups;

/// <summary>Reads all restore points of the one backup in a bucket. Garbage collection must have left every referenced object.</summary>
internal static class ArchiveAudit
{
    /// <summary>Returns the time of any point that has all topics.</summary>
    public static async Task<long> ChoosePointAsync(SimulatedWorld world, SimulatedNode machine)
    {
        using var store = world.Bucket.Open(machine);
        var repository = new BackupRepository(BucketAddress.Parse(BackupScenario.Address, ""), store, machine.Time, CancellationToken.None);
        var (archive, _) = (await repository.FindBackupsAsync()).Single();
        var complete = new List<long>();
        foreach (var name in await archive.ListPointsAsync())
        {
            var (_, point) = await archive.ReadAsync(name);
            foreach (var topic in point.Topics)
            {
                var found = await TopicVerification.RunAsync(archive, topic);
                if (found.Damage is [var damage, ..])
                    throw world.Fail($"in the point {name}, {damage}");
                // Repacking must neither drop nor repeat a record.
                if (topic.Name == BackupLedger.Events && found.RecordCount != topic.Partitions.Sum(saved => saved.CopiedOffset))
                    throw world.Fail($"the point {name} has {found.RecordCount} events for {topic.Partitions[0].CopiedOffset} offsets");
            }

            if (point.CompleteMs == point.TimeMs && point.Positions.Count > 0)
                complete.Add(point.TimeMs);
        }

        return complete.Count > 0 ? complete[world.Random.Next(complete.Count)] : throw world.Fail("no complete point is left");
    }
}
