using LogCluster.Interop.Nodes;

namespace LogCluster.Interop.WithKafka;

/// <summary>
/// Three voters, run by Kafka or LogCluster, which are also brokers, and random admin requests to them. Under every leader, the others have
/// the same log and state.
/// </summary>
internal sealed class MixedQuorum(int seed, params QuorumMember[] members)
{
    private const int RequestsPerPhase = 2;

    /// <summary>The first request may still reach the paused node, in the response to its last fetch. The others do not.</summary>
    private const int RequestsAhead = 3;

    private readonly AdminLoad _load = new(seed);

    /// <summary>Completes when all three nodes vote.</summary>
    public Task VotesAsync() =>
        UntilAsync(members[0], "three voters", roles => roles.Count(role => role.Value != "observer") == members.Length);

    /// <summary>
    /// Makes <paramref name="next"/> lead by the rules of Raft alone: the third voter sleeps while requests are committed, then the leader
    /// is killed. The third one, awake again, lacks committed records, so it gets no votes. It votes for <paramref name="next"/>, which has
    /// no majority without it.
    /// </summary>
    public async Task LeadAsync(QuorumMember next)
    {
        var leader = await LeaderAsync(next);
        // On a slow machine an election may have happened already, with the same two votes.
        if (leader == next)
            return;
        var third = members.Single(member => member != next && member != leader);
        third.Pause();
        await _load.RunAsync(next.Bootstrap, RequestsAhead);
        await leader.KillAsync();
        third.Resume();
        await UntilAsync(next, $"{next.Id} to lead", roles => roles[next.Id] == "leader");
        await RunWithoutAsync(leader, next);
    }

    /// <summary>Stops the leader cleanly, so that another node takes over.</summary>
    public async Task HandOverAsync()
    {
        var leader = await LeaderAsync(members[0]);
        var next = members.First(member => member != leader);
        await leader.TerminateAsync();
        await UntilAsync(next, "another leader", roles => roles.Any(role => role.Value == "leader" && role.Key != leader.Id));
        await RunWithoutAsync(leader, next);
    }

    /// <summary>The two remaining nodes serve requests, and so do all three after the other returned.</summary>
    private async Task RunWithoutAsync(QuorumMember ended, QuorumMember asked)
    {
        await _load.RunAsync(asked.Bootstrap, RequestsPerPhase);
        await ended.StartAsync();
        await _load.RunAsync(ended.Bootstrap, RequestsPerPhase);
    }

    /// <summary>Checks that all nodes have the same log bytes, and return the expected topics to clients.</summary>
    public async Task CheckAgreementAsync()
    {
        await MetadataLogs.CheckEqualAsync([.. members.Select(member => member.DataDirectory)]);
        // A broker applies new records of the log a little later.
        IReadOnlyList<string>[] states = [];
        await Wait.IsReachedAsync(
            async () =>
            {
                states = await Task.WhenAll(members.Select(member => AdminLoad.DescribeAsync(member.Bootstrap)));
                return states.All(state => state.SequenceEqual(states[0]));
            },
            Wait.DefaultTimeout
        );
        Assert.All(states, state => Assert.Equal(states[0], state));
        Assert.NotEmpty(_load.Expected);
        Assert.Equal(_load.Expected.Count, states[0].Count);
        Assert.All(_load.Expected.Zip(states[0]), pair => Assert.StartsWith(pair.First, pair.Second, StringComparison.Ordinal));
    }

    private async Task<QuorumMember> LeaderAsync(QuorumMember asked)
    {
        var leader = 0;
        await UntilAsync(asked, "a leader", roles => (leader = roles.FirstOrDefault(role => role.Value == "leader").Key) > 0);
        return members.Single(member => member.Id == leader);
    }

    private static Task UntilAsync(QuorumMember asked, string what, Func<SortedDictionary<int, string>, bool> isSo) =>
        Wait.ForAsync(
            QuorumText.Logctl(asked.Bootstrap, "--timeout", "3", "quorum", "describe", "-o", "jsonl").TryAsync,
            result => result.ExitCode == 0 && isSo(QuorumText.Roles(result.Output)),
            goal: what
        );
}
