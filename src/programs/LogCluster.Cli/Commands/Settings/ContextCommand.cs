using System.CommandLine;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Settings;

/// <summary><c>logctl context</c>: manages named connection profiles, so that commands need no cluster address.</summary>
internal static class ContextCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var name = new Argument<string>("name") { Description = "Name of the context." };
        var addresses = new Argument<string>("brokers") { Description = "Bootstrap servers: HOST:PORT[,HOST:PORT...]." };
        return new LogctlCommand(
            "context",
            "Manage connection profiles and switch between clusters.",
            "logctl context set prod kafka1:9092,kafka2:9092",
            "logctl context use prod",
            "logctl topics list --context prod"
        )
        {
            new LogctlCommand("list", "List the contexts.", "logctl context list").WithAction(common, context =>
            {
                var file = ContextFile.Read(common.ContextPath(context));
                using var rows = context.List("No contexts. Add one: logctl context set NAME HOST:PORT", "name", "bootstrap", "current");
                foreach (var (known, bootstrap) in file.Contexts)
                    rows.Write(known, bootstrap, new Shown(known == file.Current, Tone: known == file.Current ? Tone.Good : Tone.Plain));
                return Task.CompletedTask;
            }),
            new LogctlCommand("use", "Switch to a context for subsequent commands.", "logctl context use prod") { name }.WithChange(
                common,
                context =>
                {
                    var file = ContextFile.Read(common.ContextPath(context));
                    file.AddressesOf(context.Get(name));
                    file.Current = context.Get(name);
                    if (!context.OnlyPreviews($"use context {file.Current}"))
                        file.Write();
                    return Task.CompletedTask;
                }
            ),
            new LogctlCommand(
                "set",
                "Add or replace a context, including its --command-config. The first context becomes the current context.",
                "logctl context set local localhost:9092"
            )
            {
                name,
                addresses,
            }.WithChange(common, context =>
            {
                if (context.Get(name).AsSpan().IndexOfAny("/=# ") >= 0)
                    throw new WrongCommandLineException(
                        $"{context.Get(name)} is not a valid context name: omit spaces and the characters / = #."
                    );
                Bootstrap.Parse(context.Get(addresses), "The context", isCommandLine: true);
                var file = ContextFile.Read(common.ContextPath(context));
                file.Contexts[context.Get(name)] = context.Get(addresses);
                file.ClientFiles.Remove(context.Get(name));
                if (context.Get(common.ClientFile) is { Length: > 0 } clientFile)
                    file.ClientFiles[context.Get(name)] = Path.GetFullPath(clientFile);
                file.Current ??= context.Get(name);
                if (!context.OnlyPreviews($"set context {context.Get(name)} in {file.FilePath}"))
                    file.Write();
                return Task.CompletedTask;
            }),
            Delete(common, name),
        };
    }

    private static LogctlCommand Delete(CommonOptions common, Argument<string> name)
    {
        var execute = ExecuteOption.Create();
        return new LogctlCommand("delete", "Delete a context. The cluster is not affected.", "logctl context delete local --execute")
        {
            name,
            execute,
        }.WithChange(common, context =>
        {
            var file = ContextFile.Read(common.ContextPath(context));
            file.AddressesOf(context.Get(name));
            file.Contexts.Remove(context.Get(name));
            file.ClientFiles.Remove(context.Get(name));
            if (file.Current == context.Get(name))
                file.Current = null;
            if (!ExecuteOption.OnlyPreviews(context, execute, $"delete context {context.Get(name)} from {file.FilePath}"))
                file.Write();
            return Task.CompletedTask;
        });
    }
}
