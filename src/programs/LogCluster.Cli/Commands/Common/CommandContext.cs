using System.CommandLine;
using LogCluster.Admin;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Output;
using LogCluster.Networking.Tcp;

namespace LogCluster.Cli.Commands.Common;

/// <summary>The options, output and cluster of a running command. The cluster is connected when it is first used.</summary>
internal sealed class CommandContext(ParseResult parsed, CommonOptions common, CancellationToken cancellation) : IDisposable
{
    private AdminClient? _admin;
    private ClusterGaps? _gaps;

    /// <summary>The message for an empty result. It is printed last, because "No topics." would be wrong before an error.</summary>
    private string? _emptiness;

    public CancellationToken Cancellation => cancellation;

    public OutputFormat Format => parsed.GetValue(common.Output);

    /// <summary>True when the user set --output.</summary>
    public bool HasFormat => parsed.GetResult(common.Output) is { Implicit: false };

    /// <summary>The command's output: buffered stdout, or the writer of a parent command that captures it.</summary>
    public TextWriter Output { get; } =
        ReferenceEquals(parsed.InvocationConfiguration.Output, Console.Out)
            ? new StreamWriter(Console.OpenStandardOutput(), bufferSize: 1 << 16) { AutoFlush = false }
            : parsed.InvocationConfiguration.Output;

    public static TextWriter Errors => Console.Error;

    public Cluster Cluster => Admin.Cluster;

    public ClusterTarget Target => field ??= ClusterTarget.Of(parsed, common);

    public bool IsDryRun => parsed.GetValue(common.DryRun);

    public TimeSpan Timeout => parsed.GetValue(common.Timeout) ?? TimeSpan.FromSeconds(30);

    public AdminClient Admin =>
        _admin ??= Connect(
            Target,
            Timeout,
            ReferenceEquals(Error, Console.Error) ? awaited => Errors.WriteLine($"Waiting for {SafeText.Escape(awaited)}") : null
        );

    public QueueNames Queues => field ??= new(Admin);

    /// <summary>The id and address of the connected cluster; null if the command has not contacted one.</summary>
    public string? ClusterName =>
        _admin?.Cluster is { Connections.ClusterId: { } id } cluster ? $"{id} at {cluster.Addresses.First()}" : null;

    /// <summary>Creates an admin client that uses the real network and clock. The caller disposes it.</summary>
    public static AdminClient Connect(ClusterTarget target, TimeSpan timeout, Action<string>? onWait = null) =>
        new(AccessTo(target, timeout), onWait);

    public static ClusterAccess AccessTo(ClusterTarget target, TimeSpan timeout)
    {
        var network = new PortableNetwork(new TcpNetworkOptions { FrameBytesMax = int.MaxValue / 2 });
        return new ClusterAccess(network, TimeProvider.System, "logctl", target.Addresses, timeout)
        {
            Dialer = target.ReadSecurity().Over(network),
            Registry = target.RegistryUrl is { Length: > 0 } url ? HttpRegistry.Open(url, timeout) : null,
        };
    }

    /// <summary>Stores the reasons why the command's result is incomplete, for <see cref="ReportGaps"/> to print.</summary>
    public void ShowAfterOutput(ClusterGaps gaps) => _gaps = gaps;

    /// <summary>The command's error output: stderr, or the writer of a parent command that captures it.</summary>
    private TextWriter Error => parsed.InvocationConfiguration.Error;

    /// <summary>Runs another command on the same cluster, captures its output, and returns its exit code. Thread-safe.</summary>
    public Task<int> RunAsync(TextWriter output, TextWriter errors, params string[] words)
    {
        ParseResult command;
        lock (parsed)
            command = parsed.RootCommandResult.Command.Parse([
                "--bootstrap",
                string.Join(',', Cluster.Addresses),
                "--timeout",
                $"{(long)Timeout.TotalMilliseconds}ms",
                .. Target.ClientFile is { } file ? [common.ClientFile.Name, file] : Array.Empty<string>(),
                .. words,
            ]);
        return command.InvokeAsync(
            new InvocationConfiguration
            {
                Output = output,
                Error = errors,
                EnableDefaultExceptionHandler = false,
                ProcessTerminationTimeout = null,
            },
            cancellation
        );
    }

    public T? Get<T>(Option<T> option) => parsed.GetValue(option);

    /// <summary>Returns an argument's value, or the type's default if an optional argument was omitted.</summary>
    public T Get<T>(Argument<T> argument) =>
        argument.Arity.MinimumNumberOfValues == 0 ? parsed.GetValue(argument)! : parsed.GetRequiredValue(argument);

    public bool IsGiven(Option option) => parsed.GetResult(option) is { Implicit: false };

    /// <summary>
    /// Prints a warning if the output is incomplete because part of the cluster is down. Returns whether it printed a warning.
    /// </summary>
    public bool ReportGaps() => Report("This is incomplete: ");

    /// <summary>Prints a note after a successful change if part of the cluster is down.</summary>
    public void NoteGaps() => Report("Note: ");

    private bool Report(string introduction)
    {
        if (_emptiness is not null)
            Error.WriteLine(_emptiness);
        _emptiness = null;
        var gaps = _gaps ?? _admin?.Cluster.Gaps.Take();
        _gaps = null;
        if (gaps is null || Advice.Explain(gaps, introduction) is not { } sentences)
            return false;
        Output.Flush();
        Error.WriteLine(sentences);
        return true;
    }

    /// <summary>Returns a hint for an unknown topic: a queue or topic that the user may have meant, or how to create the topic.</summary>
    public async Task<string> SuggestTopicAsync(string topic)
    {
        if (await new ManagementClient(Cluster).FindStorageAsync(topic) is { } queue)
            return $" It is a queue, whose topic is {queue.Topic}. See: logctl queues --help";
        var known = (await Cluster.DescribeAsync(null)).Topics.Values.Where(other => !other.IsInternal).Select(other => other.Name);
        return NearestWord.Suggest(topic, known) is { Length: > 0 } suggestion ? suggestion
            : parsed.CommandResult.Command.Name == "produce" ? $" To create it: logctl topics create {SafeText.Arguments(topic)}"
            : "";
    }

    /// <summary>Explains to a user with only RabbitMQ permissions how to get the permission that the preceding output required.</summary>
    public async Task NoteOnlyPermissionsAsync()
    {
        if (!await new ManagementClient(Cluster).HasOnlyPermissionsAsync())
            return;
        await Output.FlushAsync(cancellation);
        await Error.WriteLineAsync(Advice.OnlyPermissions);
    }

    /// <summary>Prints warnings on stderr, after the output so far.</summary>
    public void Warn(IEnumerable<PlanWarning> warnings)
    {
        Output.Flush();
        foreach (var warning in warnings)
            Errors.WriteLine(SafeText.Escape(WarningText.Of(warning)));
    }

    /// <summary>Returns whether this is a dry run, and if so prints the change that the command would make.</summary>
    public bool OnlyPreviews(string change)
    {
        if (IsDryRun)
            Preview(change);
        return IsDryRun;
    }

    /// <summary>Prints a change that the command would make.</summary>
    public void Preview(string change) => Error.WriteLine(SafeText.Escape($"Would {change}."));

    public RowWriter Rows(params string[] columns) => RowWriter.Create(Format, Output, columns);

    /// <summary>
    /// Creates a row writer for a list. If the list is empty, human-readable output prints <paramref name="none"/> on stderr.
    /// </summary>
    public RowWriter List(string none, params string[] columns)
    {
        var rows = Rows(columns);
        rows.WhenEmpty = () => _emptiness = none;
        return rows;
    }

    public void Dispose()
    {
        _admin?.Dispose();
        Output.Flush();
    }
}

/// <summary>A command with examples for its help.</summary>
internal sealed class LogctlCommand(string name, string description, params string[] examples) : Command(name, description)
{
    public IReadOnlyList<string> Examples { get; } = examples;

    /// <summary>A hint shown after a usage error, suggesting the command that the user probably meant; null for no hint.</summary>
    public string? Hint { get; set; }

    /// <summary>
    /// Sets the command's handler to <paramref name="action"/>, which returns the exit code. Incomplete output changes exit code 0 to 1.
    /// </summary>
    public LogctlCommand WithAction(CommonOptions common, Func<CommandContext, Task<int>> action) => With(common, async context =>
        {
            var exitCode = await action(context);
            var hasGaps = context.ReportGaps();
            return hasGaps && exitCode == ExitCode.Done ? ExitCode.Failed : exitCode;
        });

    /// <summary>
    /// Sets the command's handler to <paramref name="action"/>. The exit code is 0 unless it fails or its output is incomplete.
    /// </summary>
    public LogctlCommand WithAction(CommonOptions common, Func<CommandContext, Task> action) => WithAction(common, Completing(action));

    /// <summary>
    /// Sets a handler, <paramref name="action"/>, that changes the cluster and returns the exit code. An unresponsive broker causes only a
    /// note, because exit code 1 would make scripts repeat a completed change. The handler must change nothing with <c>--dry-run</c>, or
    /// without <c>--execute</c> if the command has that option.
    /// </summary>
    public LogctlCommand WithChange(CommonOptions common, Func<CommandContext, Task<int>> action)
    {
        Options.Add(common.DryRun);
        var execute = Options.OfType<Option<bool>>().FirstOrDefault(option => option.Name == "--execute");
        return With(common, async context =>
        {
            if (context.IsDryRun && execute is not null && context.Get(execute))
                throw new WrongCommandLineException("Use --dry-run or --execute, not both.");
            var exitCode = await action(context);
            context.NoteGaps();
            if (context.IsDryRun && execute is null)
                NoteDryRun();
            return exitCode;
        });
    }

    /// <summary>Prints the last line of a dry run whose change requires no <c>--execute</c>.</summary>
    public static void NoteDryRun() => CommandContext.Errors.WriteLine("Nothing was changed. Omit --dry-run to make the change.");

    /// <summary>Sets a handler, <paramref name="action"/>, that changes the cluster. The exit code is 0 unless it fails.</summary>
    public LogctlCommand WithChange(CommonOptions common, Func<CommandContext, Task> action) => WithChange(common, Completing(action));

    private LogctlCommand With(CommonOptions common, Func<CommandContext, Task<int>> action)
    {
        SetAction(
            async (parsed, cancellation) =>
            {
                if (parsed.GetValue(common.LocalTime))
                    TimeText.UseLocalTime();
                using var context = new CommandContext(parsed, common, cancellation);
                if (context.IsGiven(common.Bootstrap))
                    await context.Target.RequireOneClusterAsync(context.Timeout);
                try
                {
                    return await action(context);
                }
                catch (UnusableTopicException e) when (!e.Error.IsDenial())
                {
                    throw new LogctlException($"{e.Message}{await context.SuggestTopicAsync(e.Topic)}");
                }
                catch (AdminException e) when (e.Error.IsDenial())
                {
                    if (await new ManagementClient(context.Cluster).HasOnlyPermissionsAsync())
                        throw new LogctlException($"{e.Message}\n{Advice.OnlyPermissions}") { Error = e.Error };
                    throw;
                }
            }
        );
        return this;
    }

    private static Func<CommandContext, Task<int>> Completing(Func<CommandContext, Task> action) =>
        async context =>
        {
            await action(context);
            return ExitCode.Done;
        };
}
