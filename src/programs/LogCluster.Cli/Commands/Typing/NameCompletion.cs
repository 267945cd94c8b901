using System.CommandLine;
using System.CommandLine.Completions;
using LogCluster.Admin;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Queues;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Typing;

/// <summary>
/// Provides shell completion for topic, group, queue and transaction names. Suggests nothing if the cluster does not respond quickly.
/// </summary>
internal sealed class NameCompletion(CommonOptions common)
{
    /// <summary>The default timeout for fetching completion suggestions from the cluster.</summary>
    private static readonly TimeSpan DefaultTimeout = TimeSpan.FromSeconds(2);

    public void AddTo(Command command)
    {
        foreach (var argument in command.Arguments)
        {
            // Otherwise the help would ask the cluster, and show the names of its topics.
            argument.HelpName ??= argument.Name;
            Add(argument.Name, argument.CompletionSources);
        }

        foreach (var option in command.Options)
            Add(option.Name.Trim('-'), option.CompletionSources);
        foreach (var subcommand in command.Subcommands)
            AddTo(subcommand);
    }

    private void Add(string name, List<Func<CompletionContext, IEnumerable<CompletionItem>>> sources)
    {
        if (name is "topic")
            sources.Add(context =>
                Suggest(context, async admin =>
                    (await admin.Cluster.DescribeAsync(null)).Topics.Values.Where(topic => !topic.IsInternal).Select(topic => topic.Name)
                )
            );
        else if (name is "group")
            sources.Add(context => Suggest(context, async admin => (await admin.Groups.ListAsync()).Select(group => group.Group)));
        else if (name is "queue")
            sources.Add(context =>
                Suggest(context, async admin =>
                    (await new QueueSurvey(admin, CancellationToken.None).ListAsync()).Select(queue => queue.Name)
                )
            );
        else if (name is "transactional-id")
            sources.Add(context =>
                Suggest(context, async admin => (await admin.Transactions.DescribeManyAsync()).Select(transaction => transaction.Id))
            );
    }

    private IEnumerable<CompletionItem> Suggest(CompletionContext context, Func<AdminClient, Task<IEnumerable<string>>> find)
    {
        try
        {
            using var admin = CommandContext.Connect(ClusterTarget.Of(context.ParseResult, common, mayPrompt: false), DefaultTimeout);
            return
            [
                .. find(admin)
                    .WaitAsync(DefaultTimeout)
                    .GetAwaiter()
                    .GetResult()
                    .Where(name => name.StartsWith(context.WordToComplete, StringComparison.Ordinal))
                    .Select(name => new CompletionItem(name)),
            ];
        }
        catch (Exception e) when (e is IOException or TimeoutException or AdminException or WrongCommandLineException)
        {
            return [];
        }
    }
}
