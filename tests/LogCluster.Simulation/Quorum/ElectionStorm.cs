namespace LogCluster.Simulation.Quorum;

/// <summary>
/// Cuts leaders off in the two moments that faults at random times hardly hit: when they are elected, and when they first commit. So
/// leader follows leader, each leaves records that few others have, and a later one replicates them only in part (Raft, figure 8).
/// </summary>
internal sealed class ElectionStorm(QuorumWorld world, QuorumNemesis nemesis)
{
    /// <summary>Other faults would end most cuts before the next election, so only one act in this many may be one.</summary>
    private const int ActsPerFault = 8;

    /// <summary>The newest leader, until it has committed something.</summary>
    private QuorumMachine? _elected;

    public void Act()
    {
        if (world.Random.Next(ActsPerFault) == 0)
            nemesis.Act();
        else if (_elected is null && world.Random.Next(ActsPerFault) == 0 && nemesis.Leader is { } leader)
            CutOff(leader);
        else
            nemesis.Append();
    }

    public void OnElected(QuorumMachine leader)
    {
        _elected = leader;
        if (world.Random.Next(2) == 0)
            CutOff(leader);
    }

    public void OnCommitted(QuorumMachine machine)
    {
        if (machine != _elected)
            return;
        _elected = null;
        if (world.Random.Next(4) > 0)
            CutOff(machine);
    }

    /// <summary>The leader continues to append more than one fetch carries. All other machines reach each other again.</summary>
    private void CutOff(QuorumMachine leader)
    {
        nemesis.CutOff(leader, kept: leader);
        for (var left = world.Random.Next(2 * world.RecordsPerFetchMax); left > 0; left--)
            world.In(0, null, nemesis.Append);
    }
}
