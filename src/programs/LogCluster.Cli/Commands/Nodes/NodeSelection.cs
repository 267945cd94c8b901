using System.CommandLine;
using System.Globalization;
using LogCluster.Admin;
using LogCluster.Admin.Connections;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Nodes;

/// <summary>
/// Selects a command's nodes by id or by range, such as <c>4-9</c> or <c>4-</c>. Ranges match only existing nodes, so scripts need not know
/// their ids.
/// </summary>
internal sealed class NodeSelection
{
    private readonly Argument<string[]> _nodes;
    private readonly Option<bool> _ifRunning = new("--if-running")
    {
        Description = "Succeed without changes if the cluster is stopped, meaning that nothing listens at its addresses within --timeout.",
    };

    public NodeSelection(string description) =>
        _nodes = new("node")
        {
            Description = $"{description} A range (4-9 or 4-) selects the nodes that exist.",
            Arity = ArgumentArity.OneOrMore,
        };

    public void AddTo(Command command)
    {
        command.Arguments.Add(_nodes);
        command.Options.Add(_ifRunning);
    }

    /// <summary>Returns the selected nodes. If there is nothing to do, it prints the reason and returns none.</summary>
    /// <param name="mustExist">
    /// Whether an explicit id that the cluster does not know is an error. Otherwise it may identify a node that has already left.
    /// </param>
    public async Task<IReadOnlySet<int>> ResolveAsync(CommandContext context, bool mustExist = false)
    {
        var ranges = context.Get(_nodes).Select(Parse).ToList();
        if (context.Get(_ifRunning) && !await IsRunningAsync(context.Admin))
            return new SortedSet<int>();
        var selected = new SortedSet<int>(ranges.Where(range => range.IsSingle).Select(range => range.First));
        var all = mustExist || selected.Count < ranges.Count ? (await FindAllAsync(context.Admin)).ToHashSet() : [];
        if (mustExist && selected.FirstOrDefault(id => !all.Contains(id), -1) is var unknown and >= 0)
            throw new LogctlException($"Node {unknown} is not in the cluster.");
        selected.UnionWith(all.Where(id => ranges.Exists(range => range.First <= id && id <= range.Last)));
        if (selected.Count == 0)
            CommandContext.Errors.WriteLine("The cluster has no such nodes.");
        return selected;
    }

    /// <summary>
    /// Returns whether the cluster is running. A network that is not ready yet may refuse connections, too, so this waits for a broker
    /// until the timeout.
    /// </summary>
    private static async Task<bool> IsRunningAsync(AdminClient admin)
    {
        var delay = new RetryDelay(TimeProvider.System, admin.Cluster.Timeout);
        using var notice = admin.Cluster.Waits.Begin(() => "a broker");
        while (true)
        {
            try
            {
                await admin.Cluster.AnyAsync();
                return true;
            }
            catch (NoBrokerException e)
            {
                if (!delay.IsOver)
                {
                    await delay.WaitAsync();
                    continue;
                }

                if (!e.HasNoListener)
                    throw;
                CommandContext.Errors.WriteLine($"{e.Message} Nothing was changed.");
                return false;
            }
        }
    }

    private static async Task<IEnumerable<int>> FindAllAsync(AdminClient admin)
    {
        var brokers = await admin.Nodes.DescribeBrokersAsync();
        var voters = (await admin.Cluster.Quorum.TryDescribeAsync())?.Partition.CurrentVoters ?? [];
        // A node may have stopped permanently.
        admin.Cluster.Gaps.Take();
        return brokers.Select(broker => broker.Info.Id.Value).Concat(voters.Select(voter => voter.ReplicaId));
    }

    private static (int First, int Last, bool IsSingle) Parse(string text)
    {
        var dash = text.IndexOf('-', StringComparison.Ordinal);
        var (from, to) = dash < 0 ? (text, text) : (text[..dash], text[(dash + 1)..]);
        var last = int.MaxValue;
        return
            int.TryParse(from, NumberStyles.None, CultureInfo.InvariantCulture, out var first)
            && (to.Length == 0 || int.TryParse(to, NumberStyles.None, CultureInfo.InvariantCulture, out last))
            ? (first, last, dash < 0)
            : throw new WrongCommandLineException($"{text} is not a node: use an id, or a range such as 4-9 or 4-.");
    }
}
