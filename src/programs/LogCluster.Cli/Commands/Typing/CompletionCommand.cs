using System.CommandLine;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Typing;

/// <summary><c>logctl completion</c>: prints a shell script that gets its suggestions from logctl.</summary>
internal static class CompletionCommand
{
    /// <summary>
    /// The Bash completion script. It passes the line up to the cursor to the <c>[suggest]</c> directive, which prints one suggestion per
    /// line.
    /// </summary>
    private const string Bash = """
        _logctl() {
          local word=${COMP_WORDS[COMP_CWORD]} line=${COMP_LINE:0:COMP_POINT}
          mapfile -t COMPREPLY < <(compgen -W "$(logctl "[suggest:${#line}]" "$line" 2>/dev/null)" -- "$word")
          [ ${#COMPREPLY[@]} -gt 0 ] || mapfile -t COMPREPLY < <(compgen -f -- "$word")
        }
        complete -o filenames -F _logctl logctl

        """;

    private const string Zsh = """
        #compdef logctl
        _logctl() {
          local line=${BUFFER[1,CURSOR]}
          local -a found=(${(f)"$(logctl "[suggest:${#line}]" "$line" 2>/dev/null)"})
          compadd -- $found || _files
        }
        compdef _logctl logctl

        """;

    public static LogctlCommand Create(CommonOptions common)
    {
        var shell = new Argument<string>("shell") { Description = "bash or zsh." };
        shell.CompletionSources.Add("bash", "zsh");
        return new LogctlCommand(
            "completion",
            "Print a shell completion script for bash or zsh.",
            "logctl completion bash > ~/.local/share/bash-completion/completions/logctl",
            "source <(logctl completion zsh)"
        )
        {
            shell,
        }.WithAction(common, context => context.Output.WriteAsync(
                context.Get(shell) switch
                {
                    "bash" => Bash,
                    "zsh" => Zsh,
                    var other => throw new WrongCommandLineException($"There is no script for {other}: use bash or zsh."),
                }
            ));
    }
}
