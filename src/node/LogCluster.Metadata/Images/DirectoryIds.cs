using System.Collections.Immutable;
using LogCluster.Core;

namespace LogCluster.Metadata.Images;

/// <summary>The reserved directory ids, which denote a state rather than an actual log directory (KIP-858).</summary>
public static class DirectoryIds
{
    private static readonly Uuid FirstFree = new(100);

    /// <summary>The broker has not reported the directory of the replica yet.</summary>
    public static readonly Uuid Unassigned = Uuid.Zero;

    /// <summary>The id for a replica whose log directory was lost, and which has no new directory.</summary>
    public static readonly Uuid Lost = new(1);

    /// <summary>The broker has not reported any directories.</summary>
    public static readonly Uuid Migrating = new(2);

    public static bool IsReserved(Uuid id) => id < FirstFree;

    /// <summary>Returns the directory id that the controller assumes for a new replica, given the broker's online directories.</summary>
    public static Uuid DefaultOf(ImmutableArray<Uuid> online) =>
        online.Length switch
        {
            0 => Migrating,
            1 => online[0],
            _ => Unassigned,
        };

    /// <summary>Returns whether a replica's directory counts as online, given the broker's online directories.</summary>
    public static bool IsOnline(Uuid id, ImmutableArray<Uuid> online) =>
        id == Unassigned || id == Migrating || (id != Lost && (online.IsEmpty || online.Contains(id)));
}
