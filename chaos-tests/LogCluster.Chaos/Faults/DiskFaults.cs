using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Faults;

/// <summary>Faults of a running node's disk, and its clock.</summary>
internal static class DiskFaults
{
    /// <summary>Leaves no space in the second log directory of the node. The scenario must have small disks.</summary>
    public static Fault Fill(Cluster cluster, Node node, TimeSpan duration)
    {
        var disk = cluster.Disks[node.Id - 1];
        return new Fault("full disk", $"{node}", duration, () => Task.Run(disk.Fill), () => Task.Run(disk.MakeRoom));
    }

    /// <summary>Writes and flushes wait until the fault ends.</summary>
    public static Fault Stall(Node node, TimeSpan duration) =>
        Switch("stalled disk", node, duration, () => node.Faults.StallDisk(true), () => node.Faults.StallDisk(false));

    /// <summary>Every second write and flush returns EINTR, which must have no effect.</summary>
    public static Fault Interrupt(Node node, TimeSpan duration) =>
        Switch(
            "interrupted disk calls",
            node,
            duration,
            () => node.Faults.FailDisk(PreloadedFaults.Interrupted),
            () => node.Faults.FailDisk(0)
        );

    /// <summary>
    /// Writes and flushes fail. The node may end, because its metadata log is on the same disk. It is replaced by a start with a repaired
    /// disk.
    /// </summary>
    public static Fault Fail(Node node, int error, TimeSpan duration) =>
        new(
            error == PreloadedFaults.ReadOnlyFileSystem ? "read-only disk" : "failing disk",
            $"{node}",
            duration,
            () =>
            {
                node.AllowEnd();
                node.Faults.FailDisk(error);
                return Task.CompletedTask;
            },
            async () =>
            {
                await node.KillAsync();
                node.Faults.FailDisk(0);
                await node.StartAsync();
            }
        );

    public static Fault MoveClock(Node node, TimeSpan offset, TimeSpan duration) =>
        Switch(
            $"clock {offset.TotalMinutes:+0;-0} min",
            node,
            duration,
            () => node.Faults.MoveClock(offset),
            () => node.Faults.MoveClock(TimeSpan.Zero)
        );

    private static Fault Switch(string name, Node node, TimeSpan duration, Action begin, Action end) =>
        new(name, $"{node}", duration, () => Task.Run(begin), () => Task.Run(end));
}
