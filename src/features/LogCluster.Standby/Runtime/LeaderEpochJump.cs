namespace LogCluster.Standby.Runtime;

/// <summary>
/// Keeps the leader epochs of a copy above those of its source, and apart from them. An offset and an epoch then identify the same batch in
/// both clusters, so consumers (KIP-320) and a failback (KIP-279) find where the histories part. Pure.
/// </summary>
internal static class LeaderEpochJump
{
    /// <summary>A quorum recovery raises epochs by whole leaps, so the extra half keeps the clusters apart afterwards too.</summary>
    public const int Distance = LeaderEpoch.RecoveryLeap * 3 / 2;

    /// <summary>Returns the leader epoch that a copy requires, which is its current epoch until the source comes close.</summary>
    public static int For(int ownEpoch, int sourceEpoch, int distance)
    {
        const int Leap = LeaderEpoch.RecoveryLeap;
        var drift = Math.Abs(((ownEpoch - sourceEpoch) % Leap) - (distance % Leap));
        if (ownEpoch >= sourceEpoch && drift <= Leap / 4)
            return ownEpoch;
        var epoch = (long)sourceEpoch + distance;
        while (epoch <= ownEpoch)
            epoch += Leap;
        return epoch < int.MaxValue - Leap ? (int)epoch : throw new PermanentFailureException("its leader epochs are exhausted");
    }
}
