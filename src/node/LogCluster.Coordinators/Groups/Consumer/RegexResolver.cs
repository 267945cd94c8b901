using System.Collections.Immutable;
using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Rules.Patterns;

namespace LogCluster.Coordinators.Groups.Consumer;

/// <summary>
/// Resolves a group's regular expression subscriptions to topics, outside the state machine loop. A member's heartbeat triggers the
/// resolution, and that member's permissions filter the result. It repeats when topics or ACLs change. The resolver's state belongs to one
/// group and is not persisted.
/// </summary>
internal sealed class RegexResolver
{
    /// <summary>
    /// The step limit for resolving one regular expression. It takes about half a second, and suffices for 100,000 topics.
    /// </summary>
    private const long StepsMax = 50_000_000;

    /// <summary>The minimum interval between resolutions, so that a burst of new topics causes only one.</summary>
    private const int PauseMs = 1_000;

    private readonly Dictionary<string, Attempt> _attempts = new(StringComparer.Ordinal);
    private bool _isRunning;

    /// <summary>Validates a regular expression against the RE2 syntax. Returns the error, or null if it is valid.</summary>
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

    /// <summary>Returns an error if the last resolution of this regular expression exceeded the step limit; otherwise null.</summary>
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
