using System.Collections.Immutable;
using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Rules.Patterns;

namespace LogCluster.Coordinators.Groups.Consumer;

/// <summary>
/// Finds the topics of a group's regular expressions, beside the loop. The heartbeat of a member with the expression starts that, and its
/// permissions limit the result. It happens again when topics or ACLs change. Derived state of one group.
/// </summary>
internal sealed class RegexResolver
{
    /// <summary>The limit of work for one regular expression: about half a second, and enough for a hundred thousand topics.</summary>
    private const long StepsMax = 50_000_000;

    /// <summary>A burst of new topics causes one resolution in this time.</summary>
    private const int PauseMs = 1_000;

    private readonly Dictionary<string, Attempt> _attempts = new(StringComparer.Ordinal);
    private bool _isRunning;

    /// <summary>Checks that a regular expression has RE2's syntax; null if it has.</summary>
    public static Fault? Validate(string regex)
    {
        try
        {
            _ = new PatternMatcher(regex, StepsMax);
            return null;
        }
        catch (FormatException e)
        {
            return new(
                ErrorCode.InvalidRegularExpression,
                $"SubscribedTopicRegex `{Excerpt.Of(regex)}` is not a valid regular expression: {e.Message}"
            );
        }
    }

    /// <summary>Returns the error for an expression whose last attempt ran out of steps; otherwise null.</summary>
    public Fault? FaultOf(string regex) =>
        _attempts.GetValueOrDefault(regex)?.IsOutOfSteps == true
            ? new(ErrorCode.InvalidRegularExpression, "SubscribedTopicRegex takes too long to match. Simplify it, or list the topics.")
            : null;

    public void Refresh(ConsumerGroup group, string regex, Func<string, bool> mayDescribe, GroupDecisionBuilder decision)
    {
        if (regex.Length == 0 || _isRunning || _attempts.GetValueOrDefault(regex)?.IsOutdated(decision) == false)
            return;
        var image = decision.Image;
        var attempt = _attempts[regex] = new Attempt(image.TopicNamesById, image.Acls, decision.Timers.ElapsedMs);
        _isRunning = true;
        decision.Offload(
            () => Match(regex, image, mayDescribe),
            (result, later) =>
            {
                _isRunning = false;
                attempt.IsOutOfSteps = result?.IsOutOfSteps == true;
                if (
                    result is not { IsOutOfSteps: false }
                    || group.Activity.HasEnded
                    || !group.Uses(regex)
                    || result.Topics.Equals(group.MatchesOf(regex))
                )
                    return;
                later.Apply(
                    group.Records.Regex(
                        regex,
                        new()
                        {
                            Topics = [.. result.Topics],
                            Version = image.NextOffset - 1,
                            Timestamp = later.WallClockMs,
                        }
                    )
                );
                group.BumpEpoch(new(RebalanceCause.TopicsChanged, $"the topics that match {regex} changed"), later);
                group.OffloadIfLarge(later);
            }
        );
    }

    public void DropUnused(ConsumerGroup group, GroupDecisionBuilder decision)
    {
        decision.Apply(group.UnusedRegexes.Select(regex => group.Records.Regex(regex, null)));
        foreach (var regex in _attempts.Keys.Where(regex => !group.Uses(regex)).ToList())
            _attempts.Remove(regex);
    }

    private static Matches Match(string regex, MetadataImage image, Func<string, bool> mayDescribe)
    {
        var matcher = new PatternMatcher(regex, StepsMax);
        var topics = new ValueSet<string>(image.Topics.Keys.Where(mayDescribe).Where(matcher.Matches));
        return new(topics, matcher.IsOutOfSteps);
    }

    private sealed record Matches(ValueSet<string> Topics, bool IsOutOfSteps);

    private sealed class Attempt(ImmutableSortedDictionary<Uuid, string> topics, AclImage acls, long atMs)
    {
        public bool IsOutOfSteps { get; set; }

        public bool IsOutdated(GroupDecisionBuilder decision)
        {
            var isSame = ReferenceEquals(topics, decision.Image.TopicNamesById) && ReferenceEquals(acls, decision.Image.Acls);
            return decision.Timers.ElapsedMs - atMs >= (isSame ? decision.Context.Config.GroupConsumerRegexRefreshIntervalMs : PauseMs);
        }
    }
}
